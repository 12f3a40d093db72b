//! The part of a shared run that one test took: its faults, and what the servers wrote meanwhile.
//!
//! It is stored and judged as a run of its own, so that a test costs no more time for the tests before it, and its
//! report exists while the run goes on.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use checkers::{Event, EventType, History, Process};
use machines::nodes::local::LOG;
use results::compose::RunError;
use results::explanation::Explanation;
use results::internal::{NO_WORKLOAD, ServerReports, StoredPlan};
use results::nemesis::events::{Payload, PhaseEvent, phase};
use results::overview::Overview;
use results::store::RunDir;
use results::store::file::{HISTORY, LOG_TIMES, NODES};
use serde_json::{Value as Json, json};
use targets::internal::holds_assertions;

use crate::engine::check::server_output::ServerOutput;
use crate::engine::check::{CheckInput, Options, check_history_with};
use crate::engine::plan::Plan;
use crate::engine::result_files::{lines, write_results};
use crate::engine::test_link::outcome::{FaultsOfTest, Judged, Outcome};
use crate::recorder::Recorder;

/// The folder of a run that has the excerpts of its failed tests, by their numbers.
const TESTS: &str = "tests";

type AnyError = Box<dyn std::error::Error>;

pub(super) struct Excerpt {
    run: PathBuf,
    dir: PathBuf,
    /// The size of each growing file at the beginning, by its path in the run.
    sizes: BTreeMap<PathBuf, u64>,
    events: Vec<Event>,
}

fn event<T: Payload>(recorder: &Recorder, payload: &T) -> Event {
    Event::new(
        recorder.now(),
        Process::NEMESIS,
        EventType::Info,
        T::NAME,
        checkers::value::to_value(&json!(payload)),
    )
}

fn phase_event(recorder: &Recorder, name: &str) -> Event {
    event(recorder, &PhaseEvent { phase: Some(name.to_owned()) })
}

/// Returns the logs and the files of assertions.
fn server_files(run: &Path, nodes: &[String]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for dir in nodes.iter().map(|node| Path::new(NODES).join(node)) {
        for entry in run.join(&dir).read_dir().into_iter().flatten().flatten() {
            let is_record =
                entry.file_name().to_str().is_some_and(|name| name == LOG || holds_assertions(name));
            if is_record && entry.file_type().is_ok_and(|kind| kind.is_file()) {
                files.push(dir.join(entry.file_name()));
            }
        }
    }
    files
}

impl Excerpt {
    pub(super) fn begin(recorder: &Recorder, nodes: &[String], number: u64) -> Self {
        let run = recorder.beside("");
        let events = vec![event(recorder, &recorder.wall_clock()), phase_event(recorder, phase::LOAD)];
        recorder.take_nemesis_events();
        let files = server_files(&run, nodes).into_iter().chain([LOG_TIMES.into()]);
        let sizes =
            files.filter_map(|file| Some((file.clone(), run.join(file).metadata().ok()?.len()))).collect();
        Excerpt { dir: run.join(TESTS).join(number.to_string()), run, sizes, events }
    }

    /// Returns the nodes that have logged a panic or a similar error during the test.
    pub(super) async fn nodes_with_errors(&self, plan: &Plan) -> Vec<String> {
        // Opening a FIFO would block.
        let log_of = |node: &String| {
            let log = Path::new(NODES).join(node).join(LOG);
            self.run.join(&log).is_file().then(|| self.new_part(&log).ok())?
        };
        let logs = Vec::from_iter(plan.nodes.iter().filter_map(|node| Some((node.clone(), log_of(node)?))));
        let mut reports = ServerReports::new(plan.log_rules.clone(), Vec::new());
        let scan = move || {
            logs.into_iter().for_each(|(node, log)| reports.add_log(node, log));
            reports.nodes_with_errors()
        };
        tokio::task::spawn_blocking(scan).await.unwrap_or_default()
    }

    /// Returns what to tell the test, and the fingerprints of its failures. Only a failure leaves files.
    pub(super) async fn judge(
        mut self,
        plan: &Plan,
        recorder: &Recorder,
        faults: FaultsOfTest,
    ) -> io::Result<(Outcome, Vec<String>)> {
        self.events.extend(recorder.take_nemesis_events());
        self.events.push(phase_event(recorder, phase::DONE));
        let plan = plan.clone();
        // This thread carries the workload and the connections of the tests.
        let checked = move || self.check(&plan, faults).map_err(|error| io::Error::other(error.to_string()));
        tokio::task::spawn_blocking(checked).await?
    }

    fn check(&self, plan: &Plan, faults: FaultsOfTest) -> Result<(Outcome, Vec<String>), AnyError> {
        let history = History::new(&self.events)?;
        fs::create_dir_all(&self.dir)?;
        fs::write(self.dir.join(HISTORY), lines(&history)?)?;
        for file in server_files(&self.run, &plan.nodes) {
            let copy = self.dir.join(&file);
            fs::create_dir_all(copy.parent().unwrap_or(&self.dir))?;
            io::copy(&mut self.new_part(&file)?, &mut File::create(copy)?)?;
        }
        plan.secrets().mask_record(&self.dir)?;

        let record = without_workload(plan.settings_record()).to_json();
        let server_output = ServerOutput::read(&self.dir, plan.log_rules.clone());
        let input =
            CheckInput::of_run(&history, Vec::new(), plan.check_limit, record.clone(), RunError::None);
        let checked =
            check_history_with(&Options { server_output, is_inline: true, ..Options::default() }, input);
        let results = &checked.results;
        let overview = Overview::of_stored(&self.dir, results, &history);
        let judgement = overview.judgement();
        let judged =
            Judged { dir: &self.dir, results, judgement, explanation: &Explanation::of(results, &history) };
        let outcome = Outcome::of(&judged, faults, &BTreeSet::new());
        if judgement.failures.is_empty() {
            fs::remove_dir_all(&self.dir)?;
            return Ok((outcome.without_report(), Vec::new()));
        }
        let dir = RunDir::open(&self.dir)?;
        dir.write_plan(&record)?;
        dir.write_file(LOG_TIMES, self.log_times().as_bytes())?;
        write_results(&dir, &checked, &overview, &history)?;
        Ok((outcome, judgement.failures.iter().map(|failure| failure.fingerprint.clone()).collect()))
    }

    fn size_of(&self, file: &Path) -> u64 {
        self.sizes.get(file).copied().unwrap_or(0)
    }

    fn new_part(&self, file: &Path) -> io::Result<File> {
        let mut opened = File::open(self.run.join(file))?;
        opened.seek(SeekFrom::Start(self.size_of(file)))?;
        Ok(opened)
    }

    /// Returns the samples that date the lines of the shortened logs.
    fn log_times(&self) -> String {
        let Ok(file) = self.new_part(LOG_TIMES.as_ref()) else { return String::new() };
        let samples =
            BufReader::new(file).lines().map_while(Result::ok).flat_map(|line| line.parse::<Json>());
        let shifted = |mut sample: Json| {
            for (node, bytes) in sample.get_mut("bytes").and_then(Json::as_object_mut).into_iter().flatten() {
                let earlier = self.size_of(&Path::new(NODES).join(node).join(LOG));
                *bytes = bytes.as_u64().unwrap_or(0).saturating_sub(earlier).into();
            }
            format!("{sample}\n")
        };
        samples.map(shifted).collect()
    }
}

/// The operations of a workload can only be judged together, at the end of the run.
fn without_workload(plan: StoredPlan) -> StoredPlan {
    StoredPlan { workload: NO_WORKLOAD.to_owned(), workload_options: Vec::new(), limits: Vec::new(), ..plan }
}
