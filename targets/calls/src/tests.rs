//! Conversations with the names and the held bytes that they must give.

mod exact_points;
mod later_protocols;

use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Side::{Callee, Caller};
use super::*;

type Conversation = Vec<(Side, Vec<u8>)>;

fn ends() -> Ends {
    Ends { caller: "api-1".to_owned(), callee: "db-1".to_owned() }
}

fn armed(watch: &Watch, point: &str) -> Report {
    watch.perform(&Order::Arm(1, Trap::new(point.parse().unwrap(), [ends()].into())))
}

fn names(opening: Opening, conversation: &Conversation) -> Vec<String> {
    let watch = Watch::default();
    let mut tap = Tap::new(&watch, ends(), opening);
    for (side, bytes) in conversation {
        assert!(matches!(tap.inspect(*side, bytes), Verdict::Pass));
    }
    watch.perform(&Order::TakeCounts).counts.into_iter().map(|count| count.call).collect()
}

/// Returns the first bytes that the point holds.
fn held(point: &str, conversation: &Conversation) -> Option<String> {
    let watch = Watch::default();
    armed(&watch, point);
    let mut tap = Tap::new(&watch, ends(), Opening::Seen);
    conversation.iter().find_map(|(side, bytes)| match tap.inspect(*side, bytes) {
        Verdict::Hold { from, .. } => Some(String::from_utf8_lossy(&bytes[from..]).into_owned()),
        Verdict::Pass => None,
    })
}

fn commands(lines: &[&str]) -> Vec<u8> {
    let mut text = String::new();
    for line in lines {
        text += &format!("*{}\r\n", line.split(' ').count());
        text.extend(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
    }
    text.into_bytes()
}

fn redis() -> Conversation {
    let large = format!("SET key {}", "*1\r\n$4\r\nPING\r\n".repeat(500));
    vec![
        (Caller, commands(&["auth hunter2", "CLIENT SETNAME hunter2"])),
        (Callee, b"+OK\r\n+OK\r\n".to_vec()),
        (Caller, commands(&["MULTI", &large, "EXEC", "evalsha 0123456789abcdef 0", "GET key"])),
        (
            Callee,
            b"+OK\r\n+QUEUED\r\n>2\r\n$10\r\ninvalidate\r\n_\r\n*2\r\n$-1\r\n%1\r\n:1\r\n*0\r\n:7\r\n"
                .to_vec(),
        ),
        (Callee, b"$4\r\nlast\r\n".to_vec()),
    ]
}

fn messages(all: &[(char, &str)]) -> Vec<u8> {
    let framed = |(kind, body): &(char, &str)| {
        [&[*kind as u8][..], &(body.len() as u32 + 4).to_be_bytes(), body.as_bytes()].concat()
    };
    all.iter().flat_map(framed).collect()
}

const TLS_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x2f";

fn postgres() -> Conversation {
    vec![
        (Caller, TLS_REQUEST.to_vec()),
        (Callee, b"N".to_vec()),
        (Caller, b"\0\0\0\x10\0\x03\0\0user\0a\0\0".to_vec()),
        (Callee, messages(&[('R', "\0\0\0\x03")])),
        (Caller, messages(&[('p', "hunter2\0")])),
        (Callee, messages(&[('R', "\0\0\0\0"), ('Z', "I")])),
        (Caller, messages(&[('P', "s1\0DELETE FROM t WHERE a = $1\0\0\0"), ('H', "")])),
        (Callee, messages(&[('1', "")])),
        (Caller, messages(&[('B', "\0s1\0hunter2"), ('E', "\0"), ('S', ""), ('Q', "COMMIT;\0")])),
        (Callee, messages(&[('C', "DELETE 1\0"), ('Z', "T"), ('C', "COMMIT\0"), ('Z', "I")])),
    ]
}

fn http() -> Conversation {
    let turns = [
        (
            Caller,
            "HEAD /health?token=hunter2 HTTP/1.1\r\n\r\nGET /orders/17/items HTTP/1.1\r\nHost: a\r\n\r\n",
        ),
        (
            Callee,
            "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nHTTP/1.1 404 No\r\nContent-Length: 2\r\n\r\nno",
        ),
        (Caller, "POST /orders HTTP/1.1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n"),
        (Callee, "HTTP/1.1 100 Continue\r\n\r\n"),
        (Caller, "13\r\nGET /x HTTP/1.1\r\n\r\n\r\n0\r\n\r\n"),
        (Callee, "HTTP/1.1 201 Created\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\n"),
        (Caller, "GET /socket HTTP/1.1\r\n\r\n"),
        (Callee, "HTTP/1.1 101 Switching Protocols\r\n\r\n"),
        (Caller, "GET /hunter HTTP/1.1\r\n\r\n"),
    ];
    turns.map(|(side, text)| (side, text.as_bytes().to_vec())).into()
}

#[test]
fn a_commit_is_empty_if_its_transaction_has_only_read() {
    let watch = Watch::default();
    watch.perform(&Order::TakeTrace);
    let mut tap = Tap::new(&watch, ends(), Opening::Seen);
    let mut conversation = postgres();
    for statement in "BEGIN,SELECT a FROM t,COMMIT,BEGIN,UPDATE t SET a = 1,SELECT a FROM t,COMMIT".split(',')
    {
        conversation.push((Caller, messages(&[('Q', &format!("{statement}\0"))])));
        conversation.push((Callee, messages(&[('C', "\0"), ('Z', "T")])));
    }
    for (side, bytes) in &conversation {
        tap.inspect(*side, bytes);
    }
    let commits = watch.perform(&Order::TakeTrace).trace.into_iter().filter(Caught::commits);
    assert_eq!(Vec::from_iter(commits.map(|call| call.is_empty_commit)), [false, true, false]);
}

#[test]
fn calls_have_the_same_names_however_their_bytes_are_split() {
    let deletion = "DELETE FROM t WHERE a = ?";
    let cases = [
        (redis(), "AUTH|CLIENT SETNAME|EVALSHA 01234567|EXEC after SET|GET|MULTI|SET".to_owned()),
        (postgres(), format!("COMMIT after {deletion}|{deletion}|PREPARE {deletion}|login|startup")),
        (http(), "GET /orders/*/items|GET /socket|HEAD /health|POST /orders|exchange 5".to_owned()),
        (later_protocols::mysql(), "CALL pay(?)|COMMIT after CALL pay(?)|INSERT INTO t VALUES (?)|PING|PREPARE SELECT a FROM t WHERE b = ?|SELECT a FROM t WHERE b = ?|login".to_owned()),
        (later_protocols::mongodb(), "find *|hello|insert orders".to_owned()),
        (later_protocols::amqp(), "basic.ack|basic.get|basic.publish|channel.open|confirm.select".to_owned()),
        (later_protocols::grpc(), "/shop.Billing/Charge|/shop.Billing/Watch".to_owned()),
    ];
    for (conversation, expected) in cases {
        for size in [1, 2, 3, 7, 100, usize::MAX] {
            // The first bytes decide on the protocol.
            let mut split = conversation[..1].to_vec();
            for (side, bytes) in &conversation[1..] {
                split.extend(bytes.chunks(size).map(|piece| (*side, piece.to_vec())));
            }
            assert_eq!(names(Opening::Seen, &split).join("|"), expected, "pieces of {size}");
        }
    }
}

#[test]
fn a_point_in_a_pipeline_holds_only_from_its_own_call() {
    for (point, conversation, beginning) in [
        ("before:call(exec)", redis(), "*1\r\n$4\r\nEXEC"),
        ("before:call#2", redis(), "*3\r\n$6\r\nCLIENT"),
        ("after:call(EVALSHA)", redis(), ":7"),
        ("after:call(GET)", redis(), "$4\r\nlast"),
        ("before:call(COMMIT)", postgres(), "Q"),
        ("after:call(COMMIT)", postgres(), "C\0\0\0\x0bCOMMIT"),
        ("after:call(DELETE FROM t)", postgres(), "C\0\0\0\x0dDELETE"),
        ("before:call(GET /*/*/items)", http(), "GET /orders"),
        ("after:call(GET)", http(), "HTTP/1.1 404"),
        ("after:call(POST /orders)", http(), "HTTP/1.1 201"),
    ] {
        let bytes = held(point, &conversation).unwrap_or_default();
        assert!(bytes.starts_with(beginning), "{point}: {bytes:?}");
    }
    assert_eq!(held("before:call(GET /orders)", &http()), None);
    assert_eq!(held("before:call(PING)", &redis()), None);
}

#[test]
fn a_statement_is_named_without_its_values() {
    for (statement, expected) in [
        ("/* id=4 */ select  *\nfrom \"t\" where a in (1, -2,3) -- x", "select * from t where a in (?)"),
        ("INSERT INTO t VALUES ('it''s', NULL), (E'a', $x$b$x$), (true, 1e3)", "INSERT INTO t VALUES (?)"),
        ("SELECT a, b, c, d, e, f, g FROM t WHERE a IS NULL", "SELECT ... FROM t WHERE a IS NULL"),
        ("BEGIN; SET app.tenant=hunter; SELECT 1", "BEGIN; SET app.tenant SELECT ?"),
        ("SELECT 'a\\' hunter'", "SELECT ?"),
        ("SELECT 'never closed", "SELECT ?"),
        ("SAVEPOINT sa_1", "SAVEPOINT"),
        ("DROP TABLE c_7f3a21", "DROP TABLE ?"),
        ("LISTEN user_alice", "LISTEN"),
        ("SELECT 1 AS \"alice@example.org\"", "SELECT ? AS ?"),
        (";", "empty statement"),
    ] {
        let conversation = vec![(Caller, messages(&[('Q', &format!("{statement}\0"))]))];
        assert_eq!(names(Opening::Missed, &conversation), [expected]);
    }
}

fn requests(paths: impl IntoIterator<Item = String>) -> Conversation {
    paths.into_iter().map(|path| (Caller, format!("GET {path} HTTP/1.1\r\n\r\n").into_bytes())).collect()
}

#[test]
fn a_route_is_named_without_its_values() {
    for (path, expected) in [
        ("/api/v1/users/alice/reset-password", "/api/v1/users/*/reset-password"),
        ("/bot12:AAF/sendMessage", "/*/sendMessage"),
        ("/hook/XqTZpLmWvB/qwhdkslapeoritmcnv", "/hook/*/*"),
        ("/v1/kv/app/alice", "/v1/kv/*/*"),
        ("/Token/hunter;session=1", "/Token/*"),
        ("http://admin:hunter@shop/cart/", "/cart/"),
    ] {
        assert_eq!(names(Opening::Seen, &requests([path.to_owned()])), [format!("GET {expected}")]);
    }
    let pages = ('a'..='r').map(|letter| format!("/wiki/owner{letter}/page{letter}/edit"));
    assert_eq!(names(Opening::Seen, &requests(pages)), ["GET /wiki/*/*/edit"]);
}

#[test]
fn tls_has_the_numbers_of_its_exchanges() {
    let mut conversation = vec![(Caller, TLS_REQUEST.to_vec()), (Callee, b"S".to_vec())];
    for _ in 0..20 {
        conversation.extend([Caller, Caller, Callee].map(|side| (side, b"\x17\x03\x03\0\x01a".to_vec())));
    }
    let names = names(Opening::Seen, &conversation);
    assert_eq!(names.len(), 12);
    assert!(["exchange 2", "exchange 13+"].iter().all(|name| names.contains(&(*name).to_owned())));
}

#[test]
fn a_reconnect_resets_the_old_connection_and_catches_one_call_of_a_pool() {
    let watch = Watch::default();
    let mut old = Tap::new(&watch, ends(), Opening::Seen);
    armed(&watch, "before:call(PING)@reconnect");
    let [mut first, mut second] = [(); 2].map(|()| Tap::new(&watch, ends(), Opening::Seen));
    let gate_of = |tap: &mut Tap| match tap.inspect(Caller, &commands(&["PING"])) {
        Verdict::Hold { gate, .. } => Some(gate),
        Verdict::Pass => None,
    };
    assert_eq!(gate_of(&mut old).unwrap().fate(), Some(Fate::Reset));
    let gate = gate_of(&mut first).unwrap();
    assert!(gate.fate().is_none() && gate_of(&mut second).is_none());
    let report = watch.perform(&Order::Resolve(1, Fate::Pass));
    assert_eq!((report.resets, report.caught.unwrap().call.as_str()), (1, "PING"));
    assert_eq!(gate.fate(), Some(Fate::Pass));
}

#[test]
fn every_name_of_a_damaged_conversation_is_a_point_that_reads_back() {
    damage_conversations(1, 5000);
}

#[test]
#[ignore = "takes minutes"]
fn no_reader_fails_on_a_million_damaged_conversations() {
    damage_conversations(2, 1_000_000);
}

fn damage_conversations(seed: u64, count: usize) {
    use later_protocols::{amqp, grpc, mongodb, mysql};
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let conversations = [redis(), postgres(), http(), mysql(), mongodb(), amqp(), grpc()];
    for _ in 0..count {
        let mut conversation = conversations.choose(&mut random).unwrap().clone();
        for _ in 0..random.random_range(1..4) {
            let turn = random.random_range(0..conversation.len());
            let bytes = &mut conversation[turn].1;
            let at = random.random_range(0..bytes.len().min(100));
            match random.random_range(0..6) {
                0 => bytes.truncate(at + 1),
                1 => bytes.insert(at, random.random()),
                2 => bytes[at] = *[0, 1, 0x7f, 0xfe, 0xff].choose(&mut random).unwrap(),
                _ => bytes[at] = random.random(),
            }
        }
        let points = ["after:call#3", "after:call", "during:call(*)#2", "before:call(DELETE FROM u)"];
        assert_ne!(held(points.choose(&mut random).unwrap(), &conversation).as_deref(), Some(""));
        for name in names(*[Opening::Seen, Opening::Missed].choose(&mut random).unwrap(), &conversation) {
            let point = CallPoint { name: name.clone(), ..CallPoint::any() };
            assert!(point.to_string().parse::<CallPoint>().unwrap().names(&name), "{name:?}");
        }
    }
}

#[test]
fn a_point_is_read_as_people_type_it() {
    for (typed, read) in [
        (" after: call ( api -> db : COMMIT ) #2@restart", Ok("after:call(api->db: COMMIT)#2@restart")),
        ("before:call(->db)#1", Ok("before:call(->db)#1")),
        ("before:call(SELECT f(a->b::text))", Ok("before:call(SELECT f(a->b::text))")),
        ("before:call()@reconnect", Ok("before:call@reconnect")),
        ("before:call(GET", Err(PointError::Unclosed)),
        ("before:call(GET)#0", Err(PointError::Ending)),
        ("around:call", Err(PointError::Beginning)),
    ] {
        assert_eq!(typed.parse::<CallPoint>().map(String::from), read.map(str::to_owned));
    }
}

#[test]
fn a_point_during_an_answer_holds_only_its_last_bytes() {
    assert_eq!(held("during:call(GET)", &redis()).unwrap(), "ast\r\n");
    assert_eq!(held("during:call(AUTH)", &redis()).unwrap(), "K\r\n+OK\r\n");
    let head = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n";
    let pieces = [(Caller, "GET / HTTP/1.1\r\n\r\n"), (Callee, head), (Callee, "1234")];
    assert_eq!(held("during:call", &pieces.map(|(side, text)| (side, text.into())).into()).unwrap(), "34");
    assert_eq!(held("during:call", &vec![(Caller, "?".into()), (Callee, "yes".into())]).unwrap(), "es");
}

#[test]
fn a_name_without_its_secret_still_matches_the_call() {
    let call = "GET /hook/bot-Swordfish/send";
    let mut report = Report {
        caught: Some(Caught { ends: ends(), call: call.to_owned(), ..Caught::default() }),
        ..Report::default()
    };
    report.mask(&["swordFISH".to_owned(), "o".to_owned()]);
    let name = report.caught.unwrap().call;
    assert_eq!(name, "GET /hook/*/send");
    assert!(CallPoint { name, ..CallPoint::any() }.names(call));
}
