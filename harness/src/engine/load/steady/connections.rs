//! Gives the load loop a thread for each connection of the steady client.

use checkers::Process;
use workloads::Thread;

use crate::engine::load::Load;
use crate::engine::plan::steady::SteadyPlan;

impl Load {
    /// Adds the threads for the next phase. A thread connects with its first request.
    pub(in crate::engine) fn add_steady_client(&mut self, plan: SteadyPlan) {
        self.steady_lanes = plan.lanes;
        for connection in 0..plan.connections {
            let thread = plan.first_thread + connection;
            let client = connection % plan.lanes;
            let process = model::steady::first_process(client, connection / plan.lanes, plan.first_thread);
            self.processes.extend(Process::client(process.into()));
            self.calls.push(self.workers.spawn(thread));
            self.homes.push(self.homes[client as usize]);
            self.generations.push(0);
            self.free.push_back(Thread::Client(thread));
        }
    }

    /// Closes them again. No operation may be under way.
    pub(in crate::engine) fn remove_steady_client(&mut self) {
        let clients = self.options.concurrency;
        let is_of_load = |thread: &Thread| matches!(thread, Thread::Client(number) if *number < clients);
        self.free.retain(is_of_load);
        self.paused.retain(|(_, thread)| is_of_load(thread));
        self.processes.truncate(clients as usize);
        self.calls.truncate(clients as usize);
        self.homes.truncate(clients as usize);
        self.generations.truncate(clients as usize);
    }

    pub(in crate::engine::load) fn is_steady(&self, thread: u32) -> bool {
        thread >= self.options.concurrency
    }

    /// Closes the connection after a completion if it is a further one, and returns whether it is.
    pub(in crate::engine::load) fn close_if_further(&mut self, thread: u32) -> bool {
        let is_further = thread >= self.options.concurrency + self.steady_lanes;
        if is_further {
            self.calls[thread as usize] = self.workers.spawn(thread);
        }
        is_further
    }
}
