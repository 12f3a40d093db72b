//! The command-line clients that the images of the recognized servers have.

/// How to use the client of one protocol. The lists are its arguments.
pub struct UsualClient {
    pub(super) protocol: &'static str,
    /// The ways to call it, the likeliest first. One with a `$` is a script, which finds the login in the container's
    /// environment, where the usual images take it from.
    calls: &'static [&'static str],
    /// Shows whether a call works.
    pub(super) greeting: &'static [&'static str],
    /// What the answer has unless it is an error. Some clients exit with 0 after one.
    pub(super) proof: &'static str,
    /// Lists the settings, if the greeting does not.
    pub(super) settings: Option<&'static [&'static str]>,
    /// The field with the version, and its product.
    pub(super) versions: &'static [(&'static str, &'static str)],
    /// Succeeds once the server serves, and prints little.
    pub ping: &'static [&'static str],
    /// Stores a mark.
    pub write: &'static [&'static str],
    /// Prints 1 if the server has the mark.
    pub read: &'static [&'static str],
}

macro_rules! mysql_table {
    () => {
        "create database if not exists stormglass; create table if not exists stormglass.steps (n int primary key)"
    };
}

const CLIENTS: &[UsualClient] = &[
    UsualClient {
        protocol: "redis",
        calls: &[
            "redis-cli",
            "valkey-cli",
            r#"REDISCLI_AUTH="$REDIS_PASSWORD" redis-cli"#,
            r#"REDISCLI_AUTH="$VALKEY_PASSWORD" valkey-cli"#,
        ],
        greeting: &["info"],
        proof: "redis_version",
        settings: Some(&["config", "get", "*"]),
        versions: &[("valkey_version", "Valkey"), ("redis_version", "Redis")],
        ping: &["ping"],
        write: &["set", "stormglass-steps", "1"],
        read: &["exists", "stormglass-steps"],
    },
    UsualClient {
        protocol: "postgres",
        // While an image sets up a new database, its server listens only on a socket file.
        calls: &[
            r#"PGPASSWORD="$POSTGRES_PASSWORD" psql -wAt -h 127.0.0.1 -U "${POSTGRES_USER:-postgres}" -d postgres"#,
        ],
        greeting: &["-c", "select name, setting from pg_settings"],
        proof: "server_version",
        settings: None,
        versions: &[("server_version", "PostgreSQL")],
        ping: &["-c", "select 'ready'"],
        write: &["-c", "create table if not exists stormglass_steps ()"],
        read: &["-c", "select count(*) from pg_tables where tablename = 'stormglass_steps'"],
    },
    UsualClient {
        protocol: "mysql",
        calls: &[
            r#"MYSQL_PWD="${MYSQL_ROOT_PASSWORD:-$MARIADB_ROOT_PASSWORD}" mariadb -NB -h 127.0.0.1 -u root"#,
            r#"MYSQL_PWD="$MYSQL_ROOT_PASSWORD" mysql -NB -h 127.0.0.1 -u root"#,
        ],
        greeting: &["-e", "show global variables"],
        proof: "version",
        settings: None,
        versions: &[("version", "MySQL")],
        ping: &["-e", "select 'ready'"],
        // A change of the schema is always synced, so the mark is a row.
        write: &["-e", concat!(mysql_table!(), "; replace into stormglass.steps values (1)")],
        read: &["-e", concat!(mysql_table!(), "; select count(*) from stormglass.steps")],
    },
    UsualClient {
        protocol: "etcd",
        calls: &["etcdctl"],
        greeting: &["get", "stormglass-steps", "--write-out=fields"],
        proof: "Revision",
        settings: None,
        versions: &[],
        ping: &["endpoint", "health"],
        write: &["put", "stormglass-steps", "1"],
        read: &["get", "stormglass-steps", "--print-value-only"],
    },
];

/// Returns the client of a protocol, if its images have a usual one.
pub fn usual_client(protocol: &str) -> Option<&'static UsualClient> {
    CLIENTS.iter().find(|client| client.protocol == protocol)
}

/// Returns what follows a flag of a server, also inside a script.
fn flag_value<'a>(command: &'a [String], flag: &str) -> Option<&'a str> {
    let mut words = command.iter().flat_map(|word| word.split_whitespace());
    words.find(|word| *word == flag)?;
    Some(words.next()?.trim_matches(['"', '\'']))
}

impl UsualClient {
    fn is_redis(&self) -> bool {
        self.protocol == "redis"
    }

    /// Returns the commands to try in a container whose server has this command. Arguments can follow each.
    pub(super) fn commands(&self, server: &[String]) -> Vec<Vec<String>> {
        let port = flag_value(server, "--port").filter(|port| self.is_redis() && port.parse::<u16>().is_ok());
        let command = |call: &&str| {
            let mut words = match call.contains('$') {
                true => vec!["sh".to_owned(), "-c".to_owned(), format!("{call} \"$@\""), "sh".to_owned()],
                false => vec![(*call).to_owned()],
            };
            words.extend(port.into_iter().flat_map(|port| ["-p", port]).map(str::to_owned));
            words
        };
        self.calls.iter().map(command).collect()
    }

    /// Returns the variable that gives the client a password which the server's command spells out.
    pub(super) fn password_variable(&self, server: &[String]) -> Option<String> {
        let password =
            flag_value(server, "--requirepass").filter(|it| self.is_redis() && !it.starts_with('$'))?;
        Some(format!("REDISCLI_AUTH={password}"))
    }

    /// Returns the name of that variable, and a shell command that prints its value from the command of a Docker
    /// container. `server` may be masked.
    pub fn password_lookup(&self, server: &[String], container: &str) -> Option<(&'static str, String)> {
        flag_value(server, "--requirepass").filter(|_| self.is_redis())?;
        let arguments = format!(r#"docker inspect -f '{{{{join .Args " "}}}}' {container}"#);
        Some((
            "REDISCLI_AUTH",
            format!(r#"{arguments} | sed -nE "s/.*--requirepass +[\"']?([^ \"']*).*/\1/p""#),
        ))
    }
}
