//! Plays the part of a test library for `stormglass drive`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::program::{LIMIT, TestDir, stormglass};

pub struct Driver {
    pub child: Child,
    answers: BufReader<ChildStdout>,
}

impl Driver {
    pub fn spawn(dir: &TestDir, line: &str) -> Self {
        let mut command = stormglass(["drive"].into_iter().chain(line.split(' ')));
        command.arg("--out").arg(dir.out()).current_dir(dir.path());
        Self::of(command)
    }

    pub fn of(mut command: Command) -> Self {
        crate::live::require_label();
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Driver { answers: BufReader::new(child.stdout.take().unwrap()), child }
    }

    pub fn in_test(dir: &TestDir, line: &str) -> Self {
        Self::spawn(dir, line).begin()
    }

    pub fn begin(mut self) -> Self {
        self.result(json!({"op": "start", "protocol": 1}));
        self.result(json!({"op": "begin", "name": "first"}));
        self
    }

    pub fn send(&mut self, line: &str) -> Json {
        writeln!(self.child.stdin.as_ref().unwrap(), "{line}").unwrap();
        let mut answer = String::new();
        self.answers.read_line(&mut answer).unwrap();
        answer.parse().unwrap()
    }

    #[track_caller]
    pub fn result(&mut self, mut request: Json) -> Json {
        request["id"] = json!(1);
        let mut answer = self.send(&request.to_string());
        assert!(answer["error"].is_null(), "{request}: {answer}");
        answer["result"].take()
    }

    #[track_caller]
    pub fn assert_refuses(&mut self, mut request: Json, reason: &str) {
        request["id"] = json!(1);
        let answer = self.send(&request.to_string());
        assert!(answer["error"].as_str().is_some_and(|error| error.contains(reason)), "{request}: {answer}");
    }

    pub fn inject(&mut self, fault: &str) -> Json {
        self.result(json!({"op": "inject", "fault": fault}))
    }

    pub fn heal(&mut self) {
        self.result(json!({"op": "heal"}));
    }

    /// Sends a Redis command of one word or more on a new connection.
    pub fn request(&mut self, name: &str, command: &str) -> TcpStream {
        let entrance = self.result(json!({"op": "address", "name": name}));
        send_command(&entrance, command)
    }

    /// For a partition, which holds even the handshake.
    pub fn ask_in_background(&mut self, name: &str, command: &'static str) -> Receiver<String> {
        let entrance = self.result(json!({"op": "address", "name": name}));
        let (sender, receiver) = channel();
        std::thread::spawn(move || sender.send(reply(&send_command(&entrance, command), LIMIT)));
        receiver
    }

    pub fn ask(&mut self, name: &str, command: &str) -> String {
        reply(&self.request(name, command), LIMIT)
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.child.wait().unwrap();
    }
}

fn send_command(entrance: &Json, command: &str) -> TcpStream {
    let mut stream = TcpStream::connect(entrance["address"].as_str().unwrap()).unwrap();
    let words = Vec::from_iter(command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
    stream.write_all(format!("*{}\r\n{}", words.len(), words.concat()).as_bytes()).unwrap();
    stream
}

/// It is empty after an error.
pub fn reply(stream: &TcpStream, limit: Duration) -> String {
    stream.set_read_timeout(Some(limit)).unwrap();
    let mut line = String::new();
    let _ = BufReader::new(stream).read_line(&mut line);
    line.trim().to_owned()
}
