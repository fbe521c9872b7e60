//! Rebuilds a client's JSON from the fields that a [`Rule`] lists.
//!
//! The server gets only what was read here. So a repeated key, or one in other letters, cannot mean
//! something else to its parser.

use super::{ServerError, schema};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::{BTreeMap, BTreeSet};

/// More would not fit into a header.
const DROPPED_MAX: usize = 32;

/// The values stay text, which keeps the order of a schema and the digits of a number.
pub type Object = BTreeMap<String, Box<RawValue>>;
pub type Fields = &'static [(&'static str, Rule)];

/// What may stand at one place of a request.
#[derive(Clone, Copy)]
pub enum Rule {
    /// A text, a number, `true` or `false`.
    Plain,
    /// One of these texts.
    Word(&'static [&'static str]),
    /// Any JSON, which the server only shows to the model.
    Data,
    Schema,
    Base64,
    /// A `data:` address. A server would fetch any other.
    Picture,
    List(&'static Rule),
    /// A text or a number, or else this.
    PlainOr(&'static Rule),
    /// The fields of all these groups. Any other is dropped, and named.
    Object(&'static [Fields]),
    /// An object with the fields for its `type`. Without one, the first counts.
    Typed {
        cases: &'static [(&'static str, Fields)],
        /// Whether one of another type is dropped and named, and not refused.
        drops_others: bool,
    },
    /// It cannot pass, and its loss would change the answer, unless it is one of these JSON texts.
    Only(&'static [&'static str]),
    /// The holder or the asker's daemon has taken care of it.
    Handled,
}

/// Collects the places of the fields that were left out.
#[derive(Default)]
pub struct Filter {
    pub dropped: BTreeSet<String>,
}

impl Filter {
    pub fn request(&mut self, body: &str, groups: &[Fields]) -> Result<Object, ServerError> {
        self.object(parse(body, "", "an object")?, groups, "")
    }

    pub fn note_dropped(&mut self, place: &str) {
        if self.dropped.len() < DROPPED_MAX {
            self.dropped.insert(format!("{place:.64}"));
        }
    }

    fn object(
        &mut self,
        given: BTreeMap<String, &RawValue>,
        groups: &[Fields],
        above: &str,
    ) -> Result<Object, ServerError> {
        let mut kept = Object::new();
        for (name, value) in given {
            let dot = if above.is_empty() { "" } else { "." };
            let place = format!("{above}{dot}{name:.64}");
            let mut listed = groups.iter().copied().flatten();
            match listed.find(|(listed, _)| *listed == name) {
                _ if value.get() == "null" => {}
                Some((_, rule)) => {
                    kept.extend(self.value(value, *rule, &place)?.map(|it| (name, it)))
                }
                None => self.note_dropped(&place),
            }
        }
        Ok(kept)
    }

    /// `None` if it is left out.
    fn value(
        &mut self,
        value: &RawValue,
        rule: Rule,
        place: &str,
    ) -> Result<Option<Box<RawValue>>, ServerError> {
        let json = value.get();
        let is_plain = !json.starts_with(['{', '[']);
        let text = || parse::<String>(json, place, "a text");
        let flaw = match rule {
            Rule::Handled => return Ok(None),
            Rule::Only(neutral) if neutral.contains(&&*json.replace(' ', "")) => return Ok(None),
            Rule::Only(_) => Some("is not supported for a shared model: leave it out"),
            Rule::Data => None,
            Rule::Plain => (!is_plain).then_some("must be a text, a number, true or false"),
            Rule::Word(words) if words.contains(&&*text()?) => None,
            Rule::Word(_) => Some("has a value that is not supported for a shared model"),
            Rule::Schema => schema::check(json).err(),
            Rule::Base64 => (!is_base64(&text()?)).then_some("must be a picture in base64"),
            Rule::Picture if is_inline(&text()?) => None,
            Rule::Picture => Some("must hold the picture itself, as in `data:image/png;base64,…`"),
            Rule::PlainOr(_) if is_plain => None,
            Rule::PlainOr(other) => return self.value(value, *other, place),
            Rule::List(each) => {
                let mut kept = Vec::new();
                let place_of_item = format!("{place}[]");
                for item in parse::<Vec<&RawValue>>(json, place, "a list")? {
                    kept.extend(self.value(item, *each, &place_of_item)?);
                }
                return Ok(Some(raw(&kept)));
            }
            Rule::Object(groups) => {
                let given = parse(json, place, "an object")?;
                return Ok(Some(raw(&self.object(given, groups, place)?)));
            }
            Rule::Typed {
                cases,
                drops_others,
            } => return self.typed(json, cases, drops_others, place),
        };
        match flaw {
            Some(flaw) => Err(invalid(place, flaw)),
            None => Ok(Some(value.to_owned())),
        }
    }

    fn typed(
        &mut self,
        json: &str,
        cases: &[(&str, Fields)],
        drops_others: bool,
        place: &str,
    ) -> Result<Option<Box<RawValue>>, ServerError> {
        let given: BTreeMap<String, &RawValue> = parse(json, place, "an object")?;
        let kind = match given.get("type").filter(|it| it.get() != "null") {
            Some(kind) => parse(kind.get(), place, "of a known type")?,
            None => cases[0].0.to_owned(),
        };
        if let Some((_, fields)) = cases.iter().find(|(name, _)| *name == kind) {
            let kept = self.object(given, &[&[("type", Rule::Plain)], fields], place)?;
            Ok(Some(raw(&kept)))
        } else if drops_others {
            self.note_dropped(&format!("{place}.{kind}"));
            Ok(None)
        } else {
            let flaw = format!("of the type `{kind:.64}` is not supported for a shared model");
            Err(invalid(place, &flaw))
        }
    }
}

pub fn raw(value: &(impl serde::Serialize + ?Sized)) -> Box<RawValue> {
    to_raw_value(value).expect("all keys are texts")
}

pub fn invalid(place: &str, flaw: &str) -> ServerError {
    ServerError::Invalid(match place {
        "" => format!("the request {flaw}"),
        _ => format!("`{place}` {flaw}"),
    })
}

fn parse<'a, T: serde::Deserialize<'a>>(
    json: &'a str,
    place: &str,
    what: &str,
) -> Result<T, ServerError> {
    serde_json::from_str(json).map_err(|_| invalid(place, &format!("must be {what}")))
}

fn is_base64(text: &str) -> bool {
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=\r\n".contains(&byte);
    text.bytes().all(is_digit)
}

fn is_inline(address: &str) -> bool {
    let parts = address.strip_prefix("data:image/");
    let parts = parts.and_then(|rest| rest.split_once(";base64,"));
    parts.is_some_and(|(format, data)| format.chars().all(char::is_alphanumeric) && is_base64(data))
}
