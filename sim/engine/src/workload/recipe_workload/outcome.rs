//! Compares the cache and counter recipes with a server's tree at the end of a run.

use crate::ensemble::Ensemble;
use crate::host::Host;
use crate::workload::Workload;
use crate::workload::recipe_client::{COUNTER, RecipeKind, TREE};
use recipes::Form;
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::names::client_name;
use zk_types::Zxid;

impl Workload {
    /// Where a cache or a counter differs from the tree. The servers agree on the tree.
    pub(super) fn final_mismatch(&self, ensemble: &Ensemble) -> Option<Violation> {
        let kind = self.clients.first()?.recipe.as_ref()?.kind();
        if let RecipeKind::Mirror(depth) = kind {
            self.stale_cache(depth, ensemble)
        } else if let RecipeKind::Counter(form) = kind {
            self.wrong_counter(form, ensemble)
        } else {
            None
        }
    }

    fn stale_cache(&self, depth: usize, ensemble: &Ensemble) -> Option<Violation> {
        let paths = TREE.iter().filter(|(_, level)| *level <= depth);
        let expected = paths.filter_map(|(path, _)| Some((*path, self.stored(path, ensemble)?)));
        let expected: Vec<_> = expected.collect();
        self.clients.iter().find_map(|client| {
            let known = client.recipe.as_ref()?.complete_cache().map(|cache| {
                let nodes = cache.nodes().into_iter().flatten();
                let nodes = nodes.map(|(path, node)| (path, (node.stat.mzxid, node.data.clone())));
                nodes.collect::<Vec<_>>()
            });
            let who = client_name(client.index);
            let is_stale = known.as_ref() != Some(&expected);
            Rule::CacheContents.checked();
            is_stale.then(|| {
                Rule::CacheContents
                    .violated(format!(
                        "the cache of {who} is incomplete or differs from the tree"
                    ))
                    .client(client.index)
            })
        })
    }

    /// Reads the counter as kazoo and Curator do, without the recipe's own reader.
    fn wrong_counter(&self, form: Form, ensemble: &Ensemble) -> Option<Violation> {
        let additions = Some(self.recipe_workload.writes.additions).filter(|it| *it > 0)?;
        let (_, data) = self.stored(COUNTER, ensemble).unwrap_or_default();
        let number = if form == Form::Int {
            data[..]
                .try_into()
                .ok()
                .map(i32::from_be_bytes)
                .map(i64::from)
        } else if form == Form::Long {
            data[..].try_into().ok().map(i64::from_be_bytes)
        } else {
            String::from_utf8_lossy(&data).parse().ok()
        };
        Rule::CounterValue.checked();
        let data = data.escape_ascii();
        let seen = format!("the counter holds \"{data}\", which does not encode {additions}");
        (number != Some(additions)).then(|| Rule::CounterValue.violated(seen))
    }

    /// The `mzxid` and data of a znode.
    fn stored(&self, path: &str, ensemble: &Ensemble) -> Option<(Zxid, Vec<u8>)> {
        let tree = ensemble.hosts.iter().find_map(Host::replica)?.tree();
        let (data, stat) = tree.get_data(path, &[]).ok()?;
        Some((stat.mzxid, data.map_or_default(|data| data.to_vec())))
    }
}
