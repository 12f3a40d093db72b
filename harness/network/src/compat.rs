//! Names that earlier releases exported from `harness::net`. See `docs/about/compatibility.md`.
//!
//! Each inner module holds the former items of one module, which re-exports them with a glob.
#![allow(deprecated, missing_docs)]

pub(crate) mod root {
    use std::collections::{BTreeMap, BTreeSet};

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::{Endpoint, Evidence, Network, NetworkError, Partition};

    #[deprecated(note = "use `Partition`")]
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct Grudge(Partition);

    /// The serialized form, which validates names and sorts `n2` before `n10`.
    type SendersByReceiver = BTreeMap<Endpoint, BTreeSet<Endpoint>>;

    fn links(map: SendersByReceiver) -> impl Iterator<Item = (Endpoint, Endpoint)> {
        map.into_iter().flat_map(|(to, senders)| senders.into_iter().map(move |from| (from, to)))
    }

    impl Grudge {
        pub fn none() -> Self {
            Self::default()
        }

        pub fn between(groups: &[&[Endpoint]]) -> Self {
            let members =
                || groups.iter().enumerate().flat_map(|(at, group)| group.iter().map(move |&end| (at, end)));
            let pairs = members().flat_map(|from| members().map(move |to| (from, to)));
            pairs.filter(|(from, to)| from.0 != to.0).map(|(from, to)| (from.1, to.1)).collect()
        }

        pub fn cut(&mut self, source: Endpoint, destination: Endpoint) {
            self.0.cut(source, destination);
        }

        pub fn mend(&mut self, source: Endpoint, destination: Endpoint) {
            self.0 = self.0.links().filter(|&link| link != (source, destination)).collect();
        }

        pub fn cuts(&self, source: Endpoint, destination: Endpoint) -> bool {
            self.0.cuts(source, destination)
        }

        pub fn is_none(&self) -> bool {
            self.0.is_empty()
        }

        pub fn links(&self) -> impl Iterator<Item = (Endpoint, Endpoint)> + '_ {
            links(self.to_map())
        }

        fn to_map(&self) -> SendersByReceiver {
            let mut map = SendersByReceiver::new();
            for (from, to) in self.0.links() {
                map.entry(to).or_default().insert(from);
            }
            map
        }
    }

    impl FromIterator<(Endpoint, Endpoint)> for Grudge {
        fn from_iter<I: IntoIterator<Item = (Endpoint, Endpoint)>>(links: I) -> Self {
            Self(Partition::from_iter(links))
        }
    }

    impl Serialize for Grudge {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            self.to_map().serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for Grudge {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            Ok(links(SendersByReceiver::deserialize(deserializer)?).collect())
        }
    }

    #[doc(hidden)]
    impl Network {
        #[deprecated(note = "use `set_partition`")]
        pub fn impose(&self, grudge: &Grudge) -> Result<(), NetworkError> {
            self.set_partition(&grudge.0)
        }

        #[deprecated(note = "use `verify_partition`")]
        pub fn verify(&self, expected: &Grudge) -> Evidence {
            self.verify_partition(&expected.0)
        }

        #[deprecated(note = "use `partition`")]
        pub fn grudge(&self) -> Grudge {
            Grudge(self.partition())
        }
    }

    #[doc(hidden)]
    impl Partition {
        #[deprecated(note = "use `one_way`")]
        pub fn deaf(listeners: &[&str], speakers: &[&str]) -> Self {
            Self::one_way(listeners, speakers)
        }
    }

    #[deprecated(note = "use `ExemptConnection`")]
    pub type Spared = crate::ExemptConnection;

    #[doc(hidden)]
    impl crate::Conditions {
        #[deprecated(note = "use `is_normal`")]
        pub fn is_calm(&self) -> bool {
            self.is_normal()
        }
    }

    #[doc(hidden)]
    impl crate::Symptom {
        #[deprecated(note = "use `is_caused_by`")]
        pub fn is_of(self, conditions: &crate::Conditions) -> bool {
            self.is_caused_by(conditions)
        }
    }
}

pub(crate) mod bench {
    #[deprecated(note = "use `Route`")]
    pub type Way<'a> = crate::bench::Route<'a>;
    #[deprecated(note = "use `DirectLinks`")]
    pub type Wires<'a> = crate::bench::DirectLinks<'a>;
    #[deprecated(note = "use `OneWayLatency`")]
    pub type Journey = crate::bench::OneWayLatency;

    #[doc(hidden)]
    impl<'a> Wires<'a> {
        #[deprecated(note = "use `create`")]
        pub fn lay(network: &'a crate::Network) -> std::io::Result<Self> {
            Self::create(network)
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Endpoint::{Clients, Node};
    use crate::Grudge;

    #[test]
    fn grudge_keeps_its_json_and_link_order() {
        let mut grudge = Grudge::between(&[&[Node(9), Node(1)], &[Clients]]);
        let text = serde_json::to_string(&grudge).unwrap();
        assert_eq!(text, r#"{"n2":["clients"],"n10":["clients"],"clients":["n2","n10"]}"#);
        assert_eq!(serde_json::from_str::<Grudge>(&text).unwrap(), grudge);
        assert!(serde_json::from_str::<Grudge>(r#"{"db1":["n1"]}"#).is_err());
        assert_eq!(grudge.links().next(), Some((Clients, Node(1))));

        for (source, destination) in grudge.clone().links() {
            grudge.mend(source, destination);
        }
        assert_eq!(grudge, Grudge::none());
    }
}
