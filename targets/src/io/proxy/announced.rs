//! Replaces the addresses that Redis Cluster and Sentinel announce with those of listeners, so that a
//! client program stays behind the proxy.
//!
//! Each reply is matched to its command, so stored data that looks like an address is never changed.

use std::collections::VecDeque;
use std::io;

use super::HOST;
use super::frames::{Frame, Frames};

/// Returns the port of the listener for an address.
type PortFor<'a> = &'a dyn Fn(&str) -> io::Result<u16>;

const SUBSCRIPTIONS: [&str; 6] =
    ["subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe"];

/// Where a reply has addresses.
#[derive(Clone, Copy)]
enum Layout {
    Nowhere,
    /// Lists that start with a host and a port.
    Slots,
    /// Lines whose second word is `host:port@bus`.
    Nodes,
    /// Maps with the fields `ip` and `port`.
    Fields,
    /// One host and port.
    Pair,
    /// A message from a subscription.
    Event,
}

/// Follows one connection.
#[derive(Default)]
pub(super) struct Rewriter {
    /// The server's host, which an empty host in a reply stands for.
    host: String,
    requests: Frames,
    replies: Frames,
    expected: VecDeque<Layout>,
    /// The bytes that are still to come of a value without addresses. A large one need not be collected.
    passing: usize,
    has_subscribed: bool,
    /// After `MONITOR` or `CLIENT REPLY`, commands and replies no longer correspond.
    is_unmatched: bool,
}

impl Rewriter {
    pub(super) fn new(address: &str) -> Self {
        let host = address.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
        Rewriter { host: host.map_or(HOST, |(host, _)| host).to_owned(), ..Rewriter::default() }
    }

    pub(super) fn note_requests(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.requests.push(bytes);
        self.requests.drain(|frame| {
            let mut inline = frame.text(0).split_whitespace();
            let (command, argument) = match inline.next() {
                Some(command) => (command, inline.next().unwrap_or_default()),
                // Redis does not answer an empty command.
                None if frame.len() == 1 => return Ok(()),
                None => (frame.text(1), frame.text(2)),
            };
            match (command.to_ascii_lowercase().as_str(), argument.to_ascii_lowercase().as_str()) {
                ("monitor", _) | ("client", "reply") => self.is_unmatched = true,
                (command, _) if SUBSCRIPTIONS.contains(&command) => self.has_subscribed = true,
                _ if self.is_unmatched => {}
                (command, argument) => self.expected.push_back(layout(command, argument)),
            }
            Ok(())
        })
    }

    pub(super) fn incomplete_reply(&self) -> Vec<u8> {
        self.replies.incomplete().to_vec()
    }

    /// Replaces `bytes` with the replies that they complete.
    pub(super) fn rewrite_replies(&mut self, bytes: &mut Vec<u8>, port_for: PortFor<'_>) -> io::Result<()> {
        let passed = self.passing.min(bytes.len());
        self.passing -= passed;
        self.replies.push(&bytes[passed..]);
        bytes.truncate(passed);
        self.replies.drain(|frame| {
            let is_event =
                |word| SUBSCRIPTIONS.contains(&word) || ["message", "pmessage", "smessage"].contains(&word);
            let layout = match frame.kind(0) == b'>' || self.has_subscribed && is_event(frame.text(1)) {
                true => Layout::Event,
                false => self.expected.pop_front().unwrap_or(Layout::Nowhere),
            };
            let mut editor = Editor { frame, host: &self.host, port_for, edits: Vec::new() };
            editor.edit(layout)?;
            frame.write(editor.edits, bytes);
            Ok(())
        })?;
        if matches!(self.expected.front(), Some(Layout::Nowhere))
            && let Some(missing) = self.replies.pass_string(bytes)
        {
            self.expected.pop_front();
            self.passing = missing;
        }
        Ok(())
    }
}

fn layout(command: &str, argument: &str) -> Layout {
    match (command, argument) {
        ("cluster", "slots") => Layout::Slots,
        ("cluster", "nodes" | "replicas" | "slaves") => Layout::Nodes,
        ("sentinel", "get-master-addr-by-name" | "get-primary-addr-by-name") => Layout::Pair,
        ("cluster", "shards") | ("sentinel", _) => Layout::Fields,
        _ => Layout::Nowhere,
    }
}

/// Collects the changes to one reply.
struct Editor<'a> {
    frame: &'a Frame<'a>,
    host: &'a str,
    port_for: PortFor<'a>,
    edits: Vec<(usize, String)>,
}

impl Editor<'_> {
    fn edit(&mut self, layout: Layout) -> io::Result<()> {
        let frame = self.frame;
        for at in 0..frame.len() {
            match layout {
                _ if frame.kind(at) == b'-' => self.redirect(at)?,
                Layout::Slots if frame.is_header(at) && b"$_".contains(&frame.kind(at + 1)) => {
                    match frame.kind(at + 2) {
                        b':' => self.pair(at + 1, at + 2)?,
                        _ => self.host_fields(at),
                    }
                }
                Layout::Nodes if b"$=".contains(&frame.kind(at)) => self.node_lines(at)?,
                Layout::Fields if frame.is_header(at) => self.fields(at)?,
                Layout::Pair if at == 2 => self.pair(1, 2)?,
                Layout::Event if at >= 3 && at + 1 == frame.len() => self.event(at)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the listener's port, or `None` if this is not a usable address.
    fn port(&self, host: &str, port: &str) -> io::Result<Option<u16>> {
        let Some(port) = port.parse::<u16>().ok().filter(|port| *port != 0 && host != "?") else {
            return Ok(None);
        };
        let host = if host.is_empty() { self.host } else { host }.trim_matches(['[', ']']);
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        (self.port_for)(&address).map(Some)
    }

    fn address(&self, address: &str) -> io::Result<Option<String>> {
        let (host, port) = address.rsplit_once(':').unwrap_or_default();
        Ok(self.port(host, port)?.map(|port| format!("{HOST}:{port}")))
    }

    fn redirect(&mut self, at: usize) -> io::Result<()> {
        let (start, address) = self.frame.text(at).rsplit_once(' ').unwrap_or_default();
        if matches!(start.split(' ').next(), Some("MOVED" | "ASK" | "REDIRECT"))
            && let Some(address) = self.address(address)?
        {
            self.edits.push((at, format!("{start} {address}")));
        }
        Ok(())
    }

    fn pair(&mut self, host: usize, port: usize) -> io::Result<()> {
        if let Some(listener) = self.port(self.frame.text(host), self.frame.text(port))? {
            self.edits.extend([(host, HOST.to_owned()), (port, listener.to_string())]);
        }
        Ok(())
    }

    /// Returns the position of a non-empty value in the flat map that starts at `header`.
    fn field(&self, header: usize, name: &str) -> Option<usize> {
        let frame = self.frame;
        let values = (header + 2..frame.len()).step_by(2);
        let mut values = values.take_while(|at| !frame.is_header(at - 1) && !frame.is_header(*at));
        values.find(|at| frame.text(at - 1) == name && !matches!(frame.text(*at), "" | "?"))
    }

    fn host_fields(&mut self, header: usize) {
        let hosts = ["endpoint", "ip", "hostname"].map(|name| self.field(header, name));
        self.edits.extend(hosts.into_iter().flatten().map(|at| (at, HOST.to_owned())));
    }

    fn fields(&mut self, header: usize) -> io::Result<()> {
        let host = self.field(header, "endpoint").or_else(|| self.field(header, "ip"));
        if let Some((host, port)) = host.zip(self.field(header, "port")) {
            self.pair(host, port)?;
            self.host_fields(header);
        }
        // Sentinel also describes a replica by its primary, and names it by its address.
        if let Some((host, port)) = self.field(header, "master-host").zip(self.field(header, "master-port")) {
            self.pair(host, port)?;
            if let Some(name) = self.field(header, "name")
                && let Some(address) = self.address(self.frame.text(name))?
            {
                self.edits.push((name, address));
            }
        }
        Ok(())
    }

    fn node_lines(&mut self, at: usize) -> io::Result<()> {
        let mut text = String::new();
        for line in self.frame.text(at).split_inclusive('\n') {
            let word = line.split(' ').nth(1).unwrap_or_default();
            // The host name after the comma is optional, and would lead past the proxy.
            let (address, bus) =
                word.split(',').next().and_then(|word| word.split_once('@')).unwrap_or_default();
            match self.address(address)? {
                Some(address) => text += &line.replacen(word, &format!("{address}@{bus}"), 1),
                None => text += line,
            }
        }
        if text != self.frame.text(at) {
            self.edits.push((at, text));
        }
        Ok(())
    }

    fn event(&mut self, at: usize) -> io::Result<()> {
        let hosts = match self.frame.text(at - 1) {
            "+switch-master" => [1, 3],
            "+slave" | "+sentinel" | "+sdown" | "-sdown" | "+odown" | "-odown" | "+reboot" => [2, 6],
            _ => return Ok(()),
        };
        let mut words: Vec<String> = self.frame.text(at).split(' ').map(str::to_owned).collect();
        for position in hosts {
            if let Some([host, port]) = words.get_mut(position..position + 2)
                && let Some(listener) = self.port(host, port)?
            {
                (*host, *port) = (HOST.to_owned(), listener.to_string());
            }
        }
        let text = words.join(" ");
        if text != self.frame.text(at) {
            self.edits.push((at, text));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Feeds the replies in pieces of `size` bytes.
    fn rewritten(requests: &[u8], replies: &[u8], size: usize) -> io::Result<Vec<u8>> {
        let port_for = |address: &str| {
            let known = ["db:7000", "db:7001", "[::1]:7002"].iter().position(|known| *known == address);
            known.map(|index| index as u16 + 1).ok_or_else(|| io::Error::other(address))
        };
        let mut rewriter = Rewriter::new("db:7000");
        requests.chunks(size).try_for_each(|piece| rewriter.note_requests(piece))?;
        let mut all = Vec::new();
        for mut piece in replies.chunks(size).map(<[u8]>::to_vec) {
            rewriter.rewrite_replies(&mut piece, &port_for)?;
            all.extend(piece);
        }
        Ok(all)
    }

    /// Encodes tokens that are separated by `;`. `$` and `=` get their lengths.
    fn encoded(tokens: &str) -> String {
        let token = |token: &str| match token.split_at(1) {
            (kind @ ("$" | "="), text) => format!("{kind}{}\r\n{text}\r\n", text.len()),
            _ => format!("{token}\r\n"),
        };
        tokens.replace("HERE", HOST).split(';').map(token).collect()
    }

    #[test]
    fn rewrites_announcements_and_no_data() {
        for (requests, replies, expected) in [
            ("GET k", "-MOVED 5 db:7001", "-MOVED 5 HERE:2"),
            ("GET k;GET k", "-ASK 5 :7001;-REDIRECT ::1:7002", "-ASK 5 HERE:2;-REDIRECT HERE:3"),
            ("GET k;GET k", "$-MOVED 5 db:7001;-MOVED 5 ?:7001", "$-MOVED 5 db:7001;-MOVED 5 ?:7001"),
            (
                "*2;$CLUSTER;$SLOTS",
                "*1;*4;:0;:9;*4;$db;:7000;$a;%1;$hostname;$x;*3;_;:7001;$b",
                "*1;*4;:0;:9;*4;$HERE;:1;$a;%1;$hostname;$HERE;*3;$HERE;:2;$b",
            ),
            (
                "cluster shards",
                "*1;%2;$slots;*0;$nodes;*1;%3;$port;:7001;$ip;$x;$endpoint;$db",
                "*1;%2;$slots;*0;$nodes;*1;%3;$port;:2;$ip;$HERE;$endpoint;$HERE",
            ),
            (
                "cluster nodes",
                "=txt:a db:7001@17001,x master\nb :0@0 noaddr\n",
                "=txt:a HERE:2@17001 master\nb :0@0 noaddr\n",
            ),
            (
                "LRANGE k 0 1;SENTINEL get-master-addr-by-name m",
                ">2;$invalidate;_;*2;$db;$7001;*2;$db;$7001",
                ">2;$invalidate;_;*2;$db;$7001;*2;$HERE;$2",
            ),
            (
                "SENTINEL replicas m",
                "*1;%3;$name;$db:7001;$master-host;$db;$master-port;$7000",
                "*1;%3;$name;$HERE:2;$master-host;$HERE;$master-port;$1",
            ),
            ("SENTINEL masters", "*1;*6;$name;$ip;$ip;$db;$port;$7000", "*1;*6;$name;$ip;$ip;$HERE;$port;$1"),
            (
                "SUBSCRIBE +switch-master",
                "*3;$subscribe;$+switch-master;:1;*3;$message;$+switch-master;$m db 7000 db 7001",
                "*3;$subscribe;$+switch-master;:1;*3;$message;$+switch-master;$m HERE 1 HERE 2",
            ),
            (
                "CLIENT REPLY SKIP;SENTINEL masters;HGETALL k",
                "%2;$ip;$db;$port;$7000",
                "%2;$ip;$db;$port;$7000",
            ),
        ] {
            for size in [1, 7, 1000] {
                let found = rewritten(encoded(requests).as_bytes(), encoded(replies).as_bytes(), size);
                assert_eq!(String::from_utf8(found.unwrap()).unwrap(), encoded(expected), "{requests}");
            }
        }
    }

    #[test]
    fn refuses_oversized_frames_before_they_arrive() {
        for reply in ["$99999999999\r\n".to_owned(), "*9000000\r\n".to_owned(), "+".repeat(70_000)] {
            assert!(rewritten(b"", reply.as_bytes(), 4096).is_err());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn binary_values_pass_unchanged(values in vec(vec(any::<u8>(), 0..40), 0..5), size in 1..50_usize) {
            let mut reply = format!("*{}\r\n", values.len()).into_bytes();
            for value in values {
                reply.extend([format!("${}\r\n", value.len()).as_bytes(), &value, b"\r\n"].concat());
            }
            prop_assert_eq!(rewritten(b"LRANGE k 0 -1\r\n", &reply, size).unwrap(), reply);
        }

        #[test]
        fn malformed_replies_do_not_panic(
            command in "cluster (slots|nodes|shards)\n|sentinel get-master-addr-by-name\n|subscribe\n",
            reply in "([-*$%>|:_=+]?(-1|[0-4]|ip|port|db|7000|message)?\r?\n){0,20}",
        ) {
            let _ = rewritten(command.as_bytes(), reply.as_bytes(), 3);
        }
    }
}
