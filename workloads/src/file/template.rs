//! Parses value templates and the `[values]` that they refer to.

use std::ops::RangeInclusive;

use checkers::Value;

use super::dollar::{PREDEFINED, Piece, pieces};
use super::field::{Data, Field, FileError, Location, MAX_DEPTH, Parsed};
use super::options::Options;

const MAX_VALUES: usize = 200;
/// The limit for the length of a list, the active keys, and a range in `for_each`.
const MAX_ITEMS: u32 = 10_000;

/// Each kind of value, followed by its other fields.
const KINDS: [&[&str]; 11] = [
    &["unique", "per", "prefix"],
    &["range", "except", "prefix"],
    &["pick", "weights", "except", "prefix"],
    &["keys", "uses", "weights", "except", "prefix"],
    &["list", "length", "for_each", "last", "same", "distinct", "shuffle"],
    &["map", "length", "for_each", "last", "same", "distinct"],
    &["recent", "last", "except"],
    &["answer", "path", "default", "per", "shared"],
    &["sum", "prefix"],
    &["product", "prefix"],
    &["quotient", "prefix"],
];

#[derive(Debug)]
pub(super) enum Template {
    Constant(Value),
    /// An index into the variables.
    Variable(usize),
    Text(Vec<Template>),
    List(Vec<Template>),
    Map(Vec<(Template, Template)>),
}

/// An entry of `[values]`.
#[derive(Debug)]
pub(super) struct Variable {
    pub(super) at: Location,
    pub(super) source: Source,
    pub(super) prefix: Option<String>,
    pub(super) except: Vec<Template>,
}

#[derive(Debug)]
pub(super) enum Source {
    Client,
    Process,
    Node,
    Alias(Template),
    Unique {
        first: i64,
        per: Option<Template>,
    },
    Range(RangeInclusive<i64>),
    Pick {
        choices: Vec<Template>,
        weights: Weights,
    },
    Keys {
        weights: Weights,
        uses: Option<u32>,
    },
    List(List),
    /// The entries of a list of maps.
    Map(List),
    Recent {
        of: usize,
        last: u32,
    },
    Answer(Answer),
    Arithmetic {
        operands: Vec<Template>,
        apply: fn(i64, i64) -> Option<i64>,
    },
}

/// The running totals of weights. The last one is positive.
#[derive(Debug)]
pub(super) struct Weights(pub(super) Vec<u64>);

#[derive(Debug)]
pub(super) struct List {
    pub(super) item: Template,
    pub(super) length: Length,
    pub(super) same: Vec<usize>,
    pub(super) distinct: bool,
    pub(super) shuffle: bool,
}

#[derive(Debug)]
pub(super) enum Length {
    Random(RangeInclusive<u32>),
    ForEach(ForEach),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ForEach {
    pub(super) variable: usize,
    pub(super) last: Option<u32>,
    /// Whether the load adds values.
    pub(super) grows: bool,
}

#[derive(Debug)]
pub(super) struct Answer {
    pub(super) operations: Vec<String>,
    pub(super) path: Vec<Value>,
    pub(super) default: Template,
    pub(super) per: Option<Template>,
    pub(super) shared: bool,
}

/// Parses each variable at its first use, so a variable refers only to smaller indices.
pub(super) struct Templates<'f> {
    definitions: &'f [(String, Field)],
    options: &'f Options,
    names: Vec<&'f str>,
    pub(super) variables: Vec<Variable>,
    /// The variables being parsed, to detect cycles.
    open: Vec<&'f str>,
    depth: usize,
}

impl<'f> Templates<'f> {
    pub(super) fn new(root: &'f Field, options: &'f Options) -> Parsed<Self> {
        let definitions = root.entries_of("values")?;
        if let Some((_, field)) = definitions.get(MAX_VALUES) {
            return Err(field.at.error(format!("more than {MAX_VALUES} values; use a generator program")));
        }
        for (name, field) in definitions {
            field.at.require_name(name)?;
            if PREDEFINED.contains(&name.as_str()) || options.get(name).is_some() {
                return Err(field
                    .at
                    .error(format!("`${name}` is an option or predefined; choose another name")));
            }
        }
        let null = Source::Alias(Template::Constant(Value::Nil));
        let variables =
            [null, Source::Unique { first: 1, per: None }, Source::Client, Source::Process, Source::Node]
                .map(|source| Variable { at: root.at.clone(), source, prefix: None, except: Vec::new() })
                .into();
        Ok(Templates {
            definitions,
            options,
            names: PREDEFINED.into(),
            variables,
            open: Vec::new(),
            depth: 0,
        })
    }

    /// Rejects unused values, which usually mean that a `$` was forgotten.
    pub(super) fn finish(self) -> Parsed<Vec<Variable>> {
        match self.definitions.iter().find(|(name, _)| !self.names.contains(&name.as_str())) {
            Some((name, field)) => Err(field
                .at
                .error(format!("no operation uses this value; write \"${name}\" in one, or remove it"))),
            None => Ok(self.variables),
        }
    }

    pub(super) fn template(&mut self, field: &Field) -> Parsed<Template> {
        if self.depth >= MAX_DEPTH {
            return Err(too_deep(&field.at));
        }
        self.depth += 1;
        let template = match &field.data {
            Data::Scalar(Value::Str(text)) => self.text(text, &field.at)?,
            Data::Scalar(value) => Template::Constant(value.clone()),
            Data::List(items) => Template::List(self.all(items)?),
            Data::Table(entries) => {
                if let [(key, inner)] = &entries[..]
                    && matches!(key.as_str(), "unique" | "range" | "pick")
                    && inner.items().iter().all(|item| !item.as_text().is_some_and(|text| text.contains('$')))
                {
                    return Err(field.at.error(format!(
                        "a table here is sent as a map; define the `{key}` under [values] and write \"$NAME\" here"
                    )));
                }
                let entries =
                    entries.iter().map(|(key, item)| Ok((self.text(key, &item.at)?, self.template(item)?)));
                Template::Map(entries.collect::<Parsed<_>>()?)
            }
        };
        self.depth -= 1;
        Ok(template)
    }

    fn all(&mut self, items: &[Field]) -> Parsed<Vec<Template>> {
        items.iter().map(|item| self.template(item)).collect()
    }

    fn text(&mut self, text: &str, at: &Location) -> Parsed<Template> {
        if text.starts_with("{{") {
            return Err(at.error("a workload has no `{{ … }}` templates; write \"$NAME\""));
        }
        if !text.contains('$') {
            return Ok(Template::Constant(text.into()));
        }
        if let Some(name) = text.strip_prefix('$').filter(|name| !name.starts_with(['$', '{'])) {
            return self.reference(name, at);
        }
        let parts = pieces(text).into_iter().map(|piece| match piece {
            Piece::Text(text) if text.contains('$') => Err(
                at.error("a `$` within text is ambiguous; write `${NAME}` for a value, or `$$` for the sign")
            ),
            Piece::Text(text) => Ok(Template::Constant(text.into())),
            Piece::Dollar => Ok(Template::Constant("$".into())),
            Piece::Name(name) => self.reference(name, at),
        });
        parts.collect::<Parsed<_>>().map(Template::Text)
    }

    fn reference(&mut self, name: &str, at: &Location) -> Parsed<Template> {
        // Options were substituted everywhere except in the keys of maps.
        match self.options.get(name) {
            Some(option) => Ok(Template::Constant(option.value.clone())),
            None => self.resolve(name, at).map(Template::Variable),
        }
    }

    /// Resolves a field that names a value, with or without the `$`.
    fn named(&mut self, field: &Field) -> Parsed<usize> {
        self.resolve(field.string()?.trim_start_matches('$'), &field.at)
    }

    pub(super) fn same(&mut self, table: &Field) -> Parsed<Vec<usize>> {
        table.items_of("same").iter().map(|name| self.named(name)).collect()
    }

    pub(super) fn for_each(&mut self, table: &Field) -> Parsed<Option<ForEach>> {
        let last = table.optional("last", Field::count)?;
        let Some(field) = table.get("for_each") else {
            return last.map_or(Ok(None), |_| {
                Err(table.at.error("`last` needs `for_each`; add it, or use `limit`"))
            });
        };
        let variable = self.named(field)?;
        let grows = match &self.variables[variable].source {
            Source::Range(range) if range.end().abs_diff(*range.start()) < MAX_ITEMS.into() => false,
            Source::Pick { .. } => false,
            Source::Keys { uses, .. } => uses.is_some(),
            Source::Unique { per: None, .. } => true,
            _ => {
                return Err(field.expected(&format!(
                    "a `pick`, `keys`, `unique` without `per`, or a `range` of at most {MAX_ITEMS} numbers"
                )));
            }
        };
        Ok(Some(ForEach { variable, last, grows }))
    }

    fn resolve(&mut self, name: &str, at: &Location) -> Parsed<usize> {
        if let Some(index) = self.names.iter().position(|known| *known == name) {
            return Ok(index);
        }
        let Some((name, field)) = self.definitions.iter().find(|(known, _)| known == name) else {
            let defined = self.definitions.iter().map(|(name, _)| name.as_str());
            let known: Vec<_> = defined.chain(self.options.names()).chain(PREDEFINED).collect();
            return Err(at.unknown("value", name, &known));
        };
        if self.open.contains(&name.as_str()) {
            return Err(at.error(format!("`${name}` depends on itself; remove this reference")));
        }
        if self.open.len() >= MAX_DEPTH {
            return Err(too_deep(at));
        }
        self.open.push(name);
        let variable = Variable {
            at: field.at.clone(),
            source: self.source(field)?,
            prefix: field.optional("prefix", Field::string)?.map(str::to_owned),
            except: self.all(field.items_of("except"))?,
        };
        if variable.prefix.as_ref().is_some_and(|prefix| prefix.contains('$')) {
            return Err(field
                .at
                .error("a prefix is plain text; join values in a string such as \"${a}-${b}\""));
        }
        self.open.pop();
        self.names.push(name);
        self.variables.push(variable);
        Ok(self.variables.len() - 1)
    }

    fn source(&mut self, table: &Field) -> Parsed<Source> {
        if !table.is_table() {
            return self.template(table).map(Source::Alias);
        }
        let (kind, field) = table.kind(&KINDS.map(|fields| fields[0]))?;
        table.allow(KINDS.into_iter().find(|fields| fields[0] == kind).unwrap_or_default())?;
        let per = table.optional("per", |per| match &per.data {
            Data::List(_) => self.template(per),
            _ => self.named(per).map(Template::Variable),
        })?;
        Ok(match kind {
            "unique" => Source::Unique {
                first: field.integer().map_err(|_| field.expected("the first number"))?,
                per,
            },
            "range" => match field.items() {
                [low, high] if low.integer::<i64>()? <= high.integer()? => {
                    Source::Range(low.integer()?..=high.integer()?)
                }
                _ => return Err(field.expected("[smallest, largest]")),
            },
            "pick" => match &field.data {
                Data::List(items) if !items.is_empty() => {
                    Source::Pick { choices: self.all(items)?, weights: weights(table, items.len())? }
                }
                _ => return Err(field.expected("a list with at least one choice")),
            },
            "keys" => Source::Keys {
                weights: weights(table, field.within(1..=MAX_ITEMS)? as usize)?,
                uses: table.optional("uses", Field::count)?,
            },
            "list" => Source::List(self.list(table, field)?),
            "map" => Source::Map(field.entries().and_then(|_| self.list(table, field))?),
            "recent" => {
                let of = self.named(field)?;
                if !matches!(
                    self.variables[of].source,
                    Source::Keys { .. } | Source::Unique { per: None, .. }
                ) {
                    return Err(field.expected("a value with `keys`, or with `unique` and no `per`"));
                }
                Source::Recent { of, last: table.required_like("last", "10")?.count()? }
            }
            "answer" => Source::Answer(Answer {
                operations: table.strings_of("answer")?,
                path: table.items_of("path").iter().map(|it| it.scalar().cloned()).collect::<Parsed<_>>()?,
                default: self.template(table.required_like("default", "0")?)?,
                per,
                shared: table.flag_or("shared", false)?,
            }),
            _ if field.items().len() < 2 => return Err(field.expected("a list of at least two operands")),
            _ => Source::Arithmetic {
                operands: self.all(field.items())?,
                apply: match kind {
                    "sum" => i64::checked_add,
                    "product" => i64::checked_mul,
                    _ => i64::checked_div_euclid,
                },
            },
        })
    }

    fn list(&mut self, table: &Field, item: &Field) -> Parsed<List> {
        let (_, length) = table.kind(&["length", "for_each"])?;
        let bound = |field: &Field| field.within(0..=MAX_ITEMS);
        let length = match (self.for_each(table)?, length.items()) {
            (Some(ForEach { grows: true, last: None, .. }), _) => {
                return Err(length
                    .at
                    .error("this list would grow without limit; add, for example, `last = 20`"));
            }
            (Some(each), _) => Length::ForEach(each),
            (None, [exact]) => Length::Random(bound(exact)?..=bound(exact)?),
            (None, [low, high]) if bound(low)? <= bound(high)? => Length::Random(bound(low)?..=bound(high)?),
            (None, _) => return Err(length.expected("a number or [shortest, longest]")),
        };
        Ok(List {
            item: self.template(item)?,
            length,
            same: self.same(table)?,
            distinct: table.flag_or("distinct", false)?,
            shuffle: table.flag_or("shuffle", false)?,
        })
    }
}

fn too_deep(at: &Location) -> FileError {
    at.error(format!("values are nested more than {MAX_DEPTH} levels deep; use fewer"))
}

fn weights(table: &Field, count: usize) -> Parsed<Weights> {
    let Some(field) = table.get("weights") else { return Ok(Weights((1..=count as u64).collect())) };
    let (mut totals, mut total) = (Vec::new(), 0);
    for weight in field.items() {
        total += u64::from(weight.weight()?);
        totals.push(total);
    }
    if totals.len() != count || total == 0 {
        return Err(field.expected(&format!("{count} weights, at least one of them above 0")));
    }
    Ok(Weights(totals))
}
