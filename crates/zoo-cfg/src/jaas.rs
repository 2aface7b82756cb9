//! Parses the subset of JAAS login configurations that a server needs, following Java's
//! `ConfigFile` and `StreamTokenizer`.
//!
//! ```text
//! Server {
//!     org.apache.zookeeper.server.auth.DigestLoginModule required
//!     user_super="secret" user_bob="hidden";
//! };
//! ```

use std::iter::Peekable;
use std::str::Chars;
use text_file::{UnreadableLine, check_line};

/// A named list of modules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct JaasSection {
    pub(super) name: String,
    pub(super) modules: Vec<JaasModule>,
}

/// A login module with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct JaasModule {
    /// The name of the Java class.
    pub(super) class: String,
    /// Keys and values, in order.
    pub(super) options: Vec<(String, String)>,
}

impl JaasModule {
    pub(super) fn option(&self, wanted: &str) -> Option<&str> {
        let found = self.options.iter().find(|(key, _)| key == wanted);
        found.map(|(_, value)| value.as_str())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum JaasError {
    #[error("line {line}: expected {expected}")]
    Syntax { line: usize, expected: &'static str },
    #[error(transparent)]
    Unreadable(#[from] UnreadableLine),
}

pub(super) fn parse_jaas(text: &str) -> Result<Vec<JaasSection>, JaasError> {
    let mut tokens = Tokens {
        characters: text.chars().peekable(),
        line: 1,
    };
    let mut sections = Vec::new();
    while let Some(token) = tokens.next()? {
        let Token::Word(name) = token else {
            return Err(tokens.expected("the name of a section"));
        };
        let expected = if name.starts_with('#') {
            "`//` in place of `#` before a comment"
        } else {
            "a brace"
        };
        tokens.expect('{', expected)?;
        let mut modules = Vec::new();
        while let Some(module) = tokens.module()? {
            modules.push(module);
        }
        tokens.expect(';', "a semicolon after the section")?;
        sections.push(JaasSection { name, modules });
    }
    Ok(sections)
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Word(String),
    Punct(char),
}

struct Tokens<'a> {
    characters: Peekable<Chars<'a>>,
    line: usize,
}

impl Tokens<'_> {
    fn expected(&self, expected: &'static str) -> JaasError {
        JaasError::Syntax {
            line: self.line,
            expected,
        }
    }

    fn expect(&mut self, punct: char, expected: &'static str) -> Result<(), JaasError> {
        match self.next()? {
            Some(Token::Punct(found)) if found == punct => Ok(()),
            _ => Err(self.expected(expected)),
        }
    }

    fn word(&mut self, expected: &'static str) -> Result<String, JaasError> {
        match self.next()? {
            Some(Token::Word(word)) => Ok(word),
            _ => Err(self.expected(expected)),
        }
    }

    /// The next module, or `None` at the end of the section.
    fn module(&mut self) -> Result<Option<JaasModule>, JaasError> {
        let class = match self.next()? {
            Some(Token::Word(class)) => class,
            Some(Token::Punct('}')) => return Ok(None),
            _ => return Err(self.expected("a login module, or `};` at the end of the section")),
        };
        let flag = self.word("required, requisite, sufficient or optional")?;
        let flags = ["required", "requisite", "sufficient", "optional"];
        if !flags.contains(&flag.to_lowercase().as_str()) {
            return Err(self.expected("required, requisite, sufficient or optional"));
        }
        let mut options = Vec::new();
        loop {
            match self.next()? {
                Some(Token::Punct(';')) => return Ok(Some(JaasModule { class, options })),
                Some(Token::Word(key)) => {
                    self.expect('=', "an equals sign")?;
                    options.push((key, self.word("a value")?));
                }
                _ => return Err(self.expected("an option or a semicolon")),
            }
        }
    }

    fn next(&mut self) -> Result<Option<Token>, JaasError> {
        loop {
            let Some(character) = self.next_char() else {
                return Ok(None);
            };
            match character {
                '/' if self.characters.peek() == Some(&'/') => {
                    while self.characters.peek().is_some_and(|next| *next != '\n') {
                        self.next_char();
                    }
                }
                '/' if self.characters.peek() == Some(&'*') => self.skip_comment()?,
                '{' | '}' | ';' | '=' => return Ok(Some(Token::Punct(character))),
                '"' => return self.quoted().map(|word| Some(Token::Word(word))),
                '\'' => return Err(self.expected("a value in double quotes")),
                // Joined files have a byte-order mark in the middle.
                white if white.is_whitespace() || white == '\u{feff}' => {}
                first => {
                    let word = self.unquoted_word(first);
                    check_line(self.line, &word)?;
                    return Ok(Some(Token::Word(word)));
                }
            }
        }
    }

    fn next_char(&mut self) -> Option<char> {
        let character = self.characters.next();
        self.line += usize::from(character == Some('\n'));
        character
    }

    /// The next character within quotes. It is checked as written, because an escape may spell a NUL.
    fn quoted_char(&mut self) -> Result<char, JaasError> {
        let character = self.next_char().filter(|character| *character != '\n');
        let character = character.ok_or_else(|| self.expected("a closing quote"))?;
        check_line(self.line, character.encode_utf8(&mut [0; 4]))?;
        Ok(character)
    }

    fn skip_comment(&mut self) -> Result<(), JaasError> {
        let mut before = self.next_char();
        loop {
            let character = self.next_char();
            match (before, character) {
                (_, None) => return Err(self.expected("the end of the comment")),
                (Some('*'), Some('/')) => return Ok(()),
                _ => before = character,
            }
        }
    }

    fn quoted(&mut self) -> Result<String, JaasError> {
        let mut word = String::new();
        loop {
            match self.quoted_char()? {
                '"' => return Ok(word),
                '\\' => word.push(self.escaped()?),
                '$' if self.characters.peek() == Some(&'{') => {
                    return Err(
                        self.expected("a value without ${...} (properties are not expanded)")
                    );
                }
                other => word.push(other),
            }
        }
    }

    /// Decodes the escape sequence after a backslash.
    fn escaped(&mut self) -> Result<char, JaasError> {
        let character = self.quoted_char()?;
        Ok(match character {
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            '0'..='7' => self.octal(character),
            other => other,
        })
    }

    /// Up to three octal digits; a third one only where the number stays below 256.
    fn octal(&mut self, first: char) -> char {
        let mut code = first.to_digit(8).expect("it is an octal digit");
        let digits = if first <= '3' { 2 } else { 1 };
        for _ in 0..digits {
            let Some(digit) = self.characters.peek().and_then(|next| next.to_digit(8)) else {
                break;
            };
            self.next_char();
            code = code * 8 + digit;
        }
        char::from_u32(code).expect("it is below 256")
    }

    fn unquoted_word(&mut self, first: char) -> String {
        let mut word = String::from(first);
        let is_end = |next: &char| next.is_whitespace() || "{};=\"'".contains(*next);
        while let Some(next) = self.characters.next_if(|next| !is_end(next)) {
            word.push(next);
        }
        word
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_modules_and_options_are_read_in_any_layout() {
        let text = "// users\nServer{a.B required user_a=\"p w\" user_b=\"q\\\"r\";\n c.D optional;};\n\
                    /* more */ Client { a.B REQUIRED username=x password=\"y\"; };";
        let sections = parse_jaas(text).unwrap();
        assert_eq!(sections.len(), 2);
        let options = &sections[0].modules[0].options;
        assert_eq!(options[0], ("user_a".to_owned(), "p w".to_owned()));
        assert_eq!(options[1], ("user_b".to_owned(), "q\"r".to_owned()));
        assert_eq!(sections[0].modules[1].class, "c.D");
        assert_eq!(sections[1].modules[0].options[0].1, "x");
        assert_eq!(parse_jaas(" \n"), Ok(Vec::new()));
    }

    #[test]
    fn escapes_are_decoded_as_in_java() {
        let password = |text: &str| {
            let file = format!("S {{ a.B required p=\"{text}\"; }};");
            parse_jaas(&file).unwrap()[0].modules[0].options[0]
                .1
                .clone()
        };
        assert_eq!(password(r"a\b"), "a\u{8}");
        assert_eq!(password(r#"\\d\"\q\t"#), "\\d\"q\t");
        assert_eq!(password(r"\101\1018\777\8"), "AA8?78");
        assert_eq!(password("it's"), "it's");
    }

    #[test]
    fn an_unclosed_section_asks_for_its_brace() {
        let error = parse_jaas("Server {\n a.B required;\n").unwrap_err();
        assert!(error.to_string().contains("`};`"), "{error}");
    }

    #[test]
    fn a_syntax_error_names_its_line() {
        for (text, line) in [
            ("Server", 1),
            ("Server {\n a.B\n};", 3),
            ("Server {\n a.B maybe;\n};", 2),
            ("Server {\n a.B required user_a;\n};", 2),
            ("Server {\n a.B required user_a=\"x\n;};", 3),
            ("Server {\n a.B required;\n}\n", 4),
            ("{", 1),
            ("/* ", 1),
            ("Server {\n a.B required user_a='x y';\n};", 2),
            ("Server {\n a.B required user_a=x'y';\n};", 2),
        ] {
            let error = parse_jaas(text).unwrap_err().to_string();
            assert!(
                error.starts_with(&format!("line {line}: ")),
                "{text}: {error}"
            );
        }
    }
}
