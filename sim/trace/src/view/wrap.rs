//! Fits labels into a given number of characters.

/// A label takes at most this many lines.
const LINES_MAX: usize = 6;

/// Breaks a text into lines, at spaces where possible.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let letters: Vec<char> = text.replace(char::is_control, " ").chars().collect();
    let mut rest = &letters[..];
    let mut lines = Vec::new();
    while rest.len() > width && lines.len() + 1 < LINES_MAX {
        let space = rest[..=width].iter().rposition(|letter| *letter == ' ');
        lines.push(rest[..space.unwrap_or(width)].iter().collect());
        rest = &rest[space.map_or(width, |space| space + 1)..];
    }
    lines.push(truncate(&rest.iter().collect::<String>(), width));
    lines
}

pub(super) fn truncate(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let kept: String = text.chars().take(width.saturating_sub(1)).collect();
    kept + "…"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_breaks_at_spaces_or_within_a_long_word() {
        assert_eq!(wrap("get /a /länger", 6), ["get /a", "/länge", "r"]);
        assert_eq!(wrap(&"a".repeat(99), 3)[LINES_MAX - 1..], ["aa…"]);
    }
}
