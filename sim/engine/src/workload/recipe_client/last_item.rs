//! The last item of a queue, which only a watch can tell consumers of.
//!
//! A busy queue hides a lost watch, because consumers list the items again and again. So the first client puts one more
//! item when the consumers wait. If it gets the item itself, it returns the item when the others wait again, and retires.

use super::{Machine, RecipeClient};
use recipes::Delivery;

/// How the first client stands with the last item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastItem {
    /// The client's consumer has had no item for this number of turns.
    Due(u32),
    /// The item is put, and the client has held it for this number of turns.
    Put(u32),
    Returned,
}

impl RecipeClient {
    /// Goes on with the last item. Returns whether the client's consumer is to be left alone.
    pub(super) fn is_busy_with_the_last_item(&mut self) -> bool {
        let can_put = self.machines[0].is_none();
        let Some(Machine::Consumer(consumer)) = &mut self.machines[1] else {
            return self.last_item == LastItem::Returned;
        };
        match (self.last_item, consumer.delivery()) {
            (LastItem::Due(_), Delivery::Taken(_)) => self.last_item = LastItem::Due(0),
            (LastItem::Due(TURNS..), _) if can_put => {
                self.last_item = LastItem::Put(0);
                self.put(LAST.to_owned());
            }
            (LastItem::Due(turns), _) => self.last_item = LastItem::Due(turns + 1),
            (LastItem::Put(turns), Delivery::Taken(item)) if item.data == LAST.as_bytes() => {
                self.last_item = LastItem::Put(turns + 1);
                if turns == TURNS {
                    self.last_item = LastItem::Returned;
                    consumer.give_back();
                }
                return true;
            }
            (LastItem::Put(_) | LastItem::Returned, _) => {}
        }
        self.last_item == LastItem::Returned
    }
}

const LAST: &str = "last";
/// Turns in which a consumer without work comes to wait for its watches.
const TURNS: u32 = 12;
