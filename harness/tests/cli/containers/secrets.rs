//! A run leaves no secret of a project in any file.

use std::path::Path;

use super::stock::{SHORT, run_suggested, with_project};

fn text_below(dir: &Path) -> String {
    let text = |path: &Path| match path.is_dir() {
        true => text_below(path),
        false => String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned(),
    };
    dir.read_dir().unwrap().map(|entry| text(&entry.unwrap().path())).collect()
}

#[test]
fn live_the_login_comes_from_the_project_and_every_secret_is_masked() {
    let project = r#"
services:
  db:
    image: redis:7
    env_file: own.env
    environment: { URL: "redis://:made-up-3@db", OTHER_PASSWORD: redis }
    secrets: [login]
    command:
      - sh
      - -c
      - |
        echo logged ${FROM_DOT_ENV_TOKEN} $$API_KEY $$URL $$(cat /run/secrets/login) redis password=$$OTHER_PASSWORD
        exec redis-server --requirepass "$$(cat /run/secrets/login)"
secrets: { login: { file: login.txt } }
"#;
    let Some(engine) = with_project("", project) else { return };
    engine.dir.file(".env", "FROM_DOT_ENV_TOKEN=made-up-1\n");
    engine.dir.file("own.env", "API_KEY=made-up-2\n");
    engine.dir.file("login.txt", "made-up-4\n");
    let ended = run_suggested(&engine, SHORT).with_code(0);
    let all = text_below(&engine.dir.latest()) + &ended.stdout + &ended.stderr;
    assert!(!all.contains("made-up"), "{:?}", all.lines().find(|line| line.contains("made-up")));
    assert!(
        all.contains("logged ********* ********* redis://:*********@db ********* redis password=*****\n")
    );
}
