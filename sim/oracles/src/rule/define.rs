//! Turns the table of rules into the enum `Rule` and its rows.

macro_rules! rules {
    ($($family:ident { $($rule:ident $id:ident $verdict:ident $name:literal $sentence:literal $when:literal;)* })*) => {
        /// A property that every run must have.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $($($rule,)*)*
        }

        impl Rule {
            pub const ALL: &[Rule] = &[$($(Rule::$rule,)*)*];
        }

        pub(super) static ROWS: &[Row] = &[$($(Row {
            id: stringify!($id),
            name: $name,
            title: concat!(stringify!($id), " ", $name),
            sentence: $sentence,
            when: $when,
            family: Family::$family,
            verdict: Verdict::$verdict,
        },)*)*];
    };
}

pub(super) use rules;
