//! Lets the core run in a simulation.

use serving::internal::{field, listed};
use serving::server::NodeArgs;
use serving::simulator::{Observation, Simulated};
use serving::store::Syncing;
use serving::{Identity, NodeId, Stored, Write};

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
        let (views, mut seen) = (self.views(), Observation::default());
        let down = views.now.members.keys().filter(|id| self.detector.is_down(**id)).count() as u64;
        seen.role = u64::from(views.is_settled()) | u64::from(self.is_member()) << 1 | down << 2;
        (seen.term, seen.last_term) = (views.now.epoch, views.now.epoch);
        seen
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
        let status = self.status();
        let mut state = vec![
            field("members", &listed(self.views().now.members.keys(), NodeId::to_string)),
            field("believed down", &listed(&status.down, NodeId::to_string)),
            field("hints", &status.hints),
        ];
        state.extend(
            self.replica
                .recent
                .fields(&|key| self.versions(key).map_or_else(|| "none".to_owned(), words::values)),
        );
        state
    }
}
