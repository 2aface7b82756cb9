//! The console's page, scripts and styles, which are part of the binary.

use crate::http::Response;

/// Nothing loads from elsewhere, no inline script runs, and scripts cannot turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

const PAGE: &str = include_str!("page/page.html");

macro_rules! files {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("page/", $name)))),*]
    };
}

/// The files below `/console/`, by name.
const FILES: &[(&str, &str)] = files![
    "account.js",
    "api.js",
    "changes.js",
    "chart.js",
    "connections.js",
    "data-card.js",
    "data-view.js",
    "dialog.js",
    "diff-view.js",
    "diff.js",
    "dom.js",
    "ensemble.js",
    "format.js",
    "icon.svg",
    "json.js",
    "listing.js",
    "load.js",
    "overview.css",
    "overview.js",
    "paths.js",
    "poll.js",
    "script.js",
    "server-card.js",
    "session-card.js",
    "sessions.js",
    "style.css",
    "table.js",
    "top.js",
    "tree-keys.js",
    "tree.js",
    "widgets.js",
    "znode.js",
    "znodes.css",
    "znodes.js",
];

/// The file at `path`. The page tells its scripts where Apache's commands are.
pub(super) fn serve(path: &str, command_url: &str) -> Option<Response> {
    let response = if matches!(path, "/" | "/console" | "/console/") {
        Response::new(200, "text/html; charset=utf-8", page(command_url))
    } else {
        let wanted = path.strip_prefix("/console/")?;
        let &(name, text) = FILES.iter().find(|(name, _)| *name == wanted)?;
        let media_type = match name.rsplit_once('.') {
            Some((_, "css")) => "text/css; charset=utf-8",
            Some((_, "svg")) => "image/svg+xml",
            _ => "text/javascript; charset=utf-8",
        };
        Response::new(200, media_type, text)
    };
    Some(response.with("content-security-policy", POLICY))
}

fn page(command_url: &str) -> String {
    PAGE.replace(
        "COMMANDS",
        &html_escape::encode_double_quoted_attribute(command_url),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_of_the_commands_stays_within_its_attribute() {
        let page = page("/a\"><b>&");
        assert!(
            page.contains(r#"data-commands="/a&quot;&gt;&lt;b&gt;&amp;">"#),
            "{page}"
        );
    }

    #[test]
    fn every_file_that_is_referred_to_is_served() {
        let modules = FILES
            .iter()
            .flat_map(|(_, text)| text.split("from './").skip(1));
        for reference in modules.chain(PAGE.split("\"/console/").skip(1)) {
            let name = reference.split(['\'', '"']).next().unwrap();
            assert!(serve(&format!("/console/{name}"), "").is_some(), "{name}");
        }
        assert!(serve("/console/../Cargo.toml", "").is_none());
    }
}
