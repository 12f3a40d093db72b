//! Lets the core run in a simulation.

use serving::internal::{field, shown};
use serving::server::NodeArgs;
use serving::simulator::{Observation, Simulated};
use serving::store::Syncing;
use serving::{Identity, Stored, Write};

use super::{Message, Node, words};
use crate::api::{Request, Response};
use crate::server::Args;

impl Simulated for Node {
    type Args = Args;
    type Disk = Stored;

    fn node(args: &Args) -> &NodeArgs {
        &args.place
    }

    fn recover(args: &Args, identity: &Identity, disk: &Stored, seed: u64) -> Result<Self, String> {
        Node::new(args.config(identity.id), identity.founders.clone(), disk, seed)
            .map_err(|it| it.to_string())
    }

    fn apply(disk: &mut Stored, write: Write) {
        write.move_into(disk);
    }

    fn syncs(args: &Args, _writes: &[Write]) -> bool {
        args.syncing() == Syncing::Always
    }

    fn observe(&self) -> Observation {
        let (position, mut seen) = (self.replica.position(), Observation::default());
        seen.role = u64::from(self.primary_state.is_some()) | u64::from(self.primary().is_some()) << 1;
        (seen.term, seen.last_term, seen.last) = (self.epoch.0, position.epoch.0, position.number);
        seen
    }

    fn leads(&self) -> bool {
        self.primary_state.is_some()
    }

    fn describe_message(&self, message: &Message) -> String {
        words::message(message)
    }

    fn describe_request(request: &Request) -> String {
        words::request(request)
    }

    fn describe_response(response: &Response) -> String {
        words::response(response)
    }

    fn state(&self) -> Vec<(String, String)> {
        let role = match self.primary_state {
            Some(_) => "primary",
            None if self.is_witness() => "witness",
            None => "backup",
        };
        let mut state = vec![
            field("role", &role),
            field("term", &self.epoch.0),
            field("primary", &shown(self.primary())),
            field("changes", &self.replica.position().number),
            field("keys", &self.data().len()),
        ];
        state.extend(self.replica.recent.fields(&|key| shown(self.data().get(key))));
        state
    }
}
