//! The results for a server that panics, and for one that stops answering for good.

use std::collections::BTreeMap;
use std::time::Duration;

use simulation::{About, Caller, Exploration, Io, Request, Response, Routing, Server, Setting};

/// Registers on one node, which fails once it has run for two seconds.
struct Failing(BTreeMap<String, i64>);

impl Server for Failing {
    type Message = ();

    const ABOUT: About = About::new("failing", "fails after a while", &["register"])
        .settings(&[Setting::choice("mode", &["panics", "hangs"], "how the server fails")])
        .routing(Routing::Home)
        .nodes(1..=1)
        .promise(|_, _| vec![("cas", "false".to_owned())]);

    fn start(io: &mut Io<'_, ()>) -> Self {
        Failing(io.load("registers"))
    }

    fn request(&mut self, io: &mut Io<'_, ()>, caller: Caller, request: Request) {
        if io.now() >= Duration::from_secs(2) {
            assert!(io.setting("mode") == "hangs", "an invariant is broken");
            return;
        }
        let response = match request {
            Request::Read { key } => Response::Value(self.0.get(&key).copied()),
            Request::Write { key, value } => {
                io.put("registers", &key, &value);
                self.0.insert(key, value);
                Response::Done
            }
            _ => Response::unsupported(),
        };
        io.respond(caller, response);
    }

    fn message(&mut self, _: &mut Io<'_, ()>, _: usize, (): ()) {}
}

fn explore(flags: &str) -> Exploration {
    let runs = tempfile::tempdir().unwrap();
    simulation::explore::<Failing>(&format!("--out {} -n 1 -r 20 --seeds 1 {flags}", runs.path().display()))
}

#[test]
fn no_fault_excuses_a_panic() {
    let found = explore("-t 3s --faults disk:write-error=0.1%@all --fault-interval 500ms");
    assert!(found.exit_code == 2 && found.to_string().contains("server-crash"), "{found}");
}

#[test]
fn a_server_that_stops_answering_did_not_recover_whatever_the_coverage() {
    for faults in ["none", "pause --fault-interval 3s"] {
        let found = explore(&format!("-t 8s --opt mode=hangs --recovery-limit 3s --faults {faults}"));
        assert_eq!(found.exit_code, 3, "{found}");
    }
}
