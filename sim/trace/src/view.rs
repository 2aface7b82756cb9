//! Diagrams of a trace: a text sequence diagram ("ladder"), an SVG drawing and an HTML page.

mod html;
mod ladder;
mod svg;
mod wrap;

pub use self::html::page;
pub use self::ladder::{Ladder, Paint, ladder};
pub use self::svg::drawing;
