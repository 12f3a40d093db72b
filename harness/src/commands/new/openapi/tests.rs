use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::engine::plan::Plan;

const LIBRARY: &str = r##"
openapi: 3.1.0
servers: [{url: "https://library.example/v1/"}]
paths:
  /shelves/:
    post: &writes
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Shelf"}}}}
      responses: {201: {content: {application/json: {schema: {$ref: "#/components/schemas/Shelf"}}}}}
  /shelves/{id}/: {get: {}, delete: {}, patch: {<<: *writes}}
  /shelves/{shelfId}/books: {get: {}, post: *writes}
  /shelves/{shelfId}/books/{bookId}: {get: {}, delete: {}}
  /tenants/{name}: {get: {}, delete: {}}
  /webhooks: {post: *writes}
  /webhooks/{id}: {get: {}, delete: {}}
components:
  schemas:
    Shelf:
      required: [id, name]
      properties:
        id: {type: integer, readOnly: true}
        name: {type: string, example: default}
        state: {enum: [open, full, "{{ env.HOME }}"]}
        callbackUrl: {type: string}
        owner_id: {type: integer}
        parent: {$ref: "#/components/schemas/Shelf"}
"##;

fn assert_loads(drafts: &Drafts) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("target.toml");
    std::fs::write(&file, drafts.complete(Vec::new(), None)[0].1.replace("your-server", "sh")).unwrap();
    assert!(Plan::of_line(file.to_str().unwrap()).scenarios.is_some());
}

#[test]
fn a_draft_changes_only_what_it_has_created() {
    let drafts = Drafts::of(LIBRARY).unwrap();
    assert_eq!(
        drafts.text,
        r#"base = "/v1"

[scenario.shelves]
setup = [
  { post = "/shelves/", json = { name = "{{ fresh }}" }, keep.shelve_id = "json.id" },
]
do.set-name = { patch = "/shelves/{{ shelve_id }}/", json = { name = "{{ fresh }}-{{ who }}" } }
do.set-state = { patch = "/shelves/{{ shelve_id }}/", json = { name = "{{ fresh }}", state = "full" } }
do.delete = { delete = "/shelves/{{ shelve_id }}/" }
look.item = { get = "/shelves/{{ shelve_id }}/" }

[scenario.shelves-books]
setup = [
  { post = "/shelves/", json = { name = "{{ fresh }}" }, keep.shelve_id = "json.id" },
  { post = "/shelves/{{ shelve_id }}/books", json = { name = "{{ fresh }}" }, keep.book_id = "json.id" },
]
do.delete = { delete = "/shelves/{{ shelve_id }}/books/{{ book_id }}" }
do.create = { post = "/shelves/{{ shelve_id }}/books", json = { name = "{{ fresh }}-new" } }
look.list = { get = "/shelves/{{ shelve_id }}/books" }
look.item = { get = "/shelves/{{ shelve_id }}/books/{{ book_id }}" }

# These paths have no scenario:
# /tenants/{name}: no plain POST creates it or its parent
# /webhooks/{id}: it may concern other hosts or logins
"#
    );
    assert_eq!(drafts.operations, 13);
    assert_eq!(Drafts::of(&yaml::read(LIBRARY).unwrap().to_string()).unwrap().text, drafts.text);
    assert_loads(&drafts);
}

#[test]
fn version_2_has_its_body_among_the_parameters() {
    let text = "{swagger: '2.0', basePath: /api, paths: {'/a/{id}': {get: {}, delete: {}}, /a: {post: {parameters: \
                [{in: body, schema: {required: [n], properties: {n: {type: integer}}}}]}}}}";
    let drafts = Drafts::of(&format!("---\n{text}")).unwrap();
    assert!(
        drafts.text.contains(r#"{ post = "/a", json = { n = 1 }, keep.a_id = "json.id" }"#),
        "{}",
        drafts.text
    );
}

#[test]
fn cyclic_and_oversized_files_are_refused() {
    let level = |n: u32| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(10));
    let laughs = format!("a0: &a0 {}\n{}", "x".repeat(10_000), String::from_iter((1..12).map(level)));
    for (text, expected) in [
        (laughs, "256 MiB with its aliases"),
        ("a: &a [*a]".to_owned(), "refers to itself"),
        ("openapi: 3\npaths: {}\na: {$ref: '#/b'}\nb: {$ref: '#/a'}".to_owned(), "refers to itself"),
        ("- ".repeat(10_000), "128 levels"),
        (r#"{"a":"#.repeat(10_000), "recursion limit"),
        (LIBRARY.replace("[id, name]", "[parent]"), "a new one needs `parent`"),
        (String::new(), "no `paths`"),
    ] {
        let error = Drafts::of(&text).err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_damaged_file_gives_an_error_or_a_target_that_loads() {
    let mut random = ChaCha8Rng::seed_from_u64(74);
    let pieces = ["{", "}", "\"", "\\", "\n", "/", "é", "0", ".", "{{", "*writes", "-", " ", "\u{7f}"];
    for _ in 0..200 {
        let mut text = LIBRARY.to_owned();
        let at = random.random_range(0..text.len() - 3);
        text.replace_range(at..at + random.random_range(0..3), pieces[random.random_range(0..pieces.len())]);
        Drafts::of(&text).iter().for_each(assert_loads);
    }
}
