//! Lists and changes single settings. The commented default configuration is the manual: it says
//! which settings exist and what they mean. A change keeps the comments of the owner's file.

use crate::{
    EditError,
    config::{Config, ConfigError, DEFAULT_NETWORK},
};
use pocketmesh_api::Setting;
use pocketmesh_device::TimeOfDay;
use pocketmesh_types::text::excerpt;
use std::sync::LazyLock;
use toml_edit::{Document, DocumentMut, Item, TableLike, Value};

/// The shortest valid configuration.
const BARE: &str = "network = 'main'\nlisten = []\n";
/// The longest value. With longer ones, the file could outgrow the size that is read.
const VALUE_BYTES_MAX: usize = 64 << 10;

static MANUAL: LazyLock<Vec<Entry>> = LazyLock::new(read_manual);

/// All settings, with the values that `file` gives them.
pub(super) fn settings(file: &Document<String>) -> Vec<Setting> {
    let setting = |entry: &Entry| Setting {
        key: entry.key(),
        value: entry.find(file.as_item()).map(as_typed),
        default: entry.is_default.then(|| as_typed(&entry.example)),
        example: as_typed(&entry.example),
        help: entry.help.clone(),
    };
    MANUAL.iter().map(setting).collect()
}

/// The whole keys of the settings with this name.
pub(super) fn keys_named(name: &str) -> Vec<String> {
    let named = MANUAL.iter().filter(|entry| entry.name == name);
    named.map(Entry::key).collect()
}

/// The text of a configuration after a change, if it is still valid.
pub(super) fn changed(
    file: &Document<String>,
    key: &str,
    value: Option<&str>,
) -> Result<String, EditError> {
    let entry = MANUAL.iter().find(|entry| entry.key() == key);
    let entry = entry.ok_or_else(|| EditError::no_setting(key))?;
    let text = match value {
        Some(value) if value.len() > VALUE_BYTES_MAX => None,
        Some(value) => entry.set(file, entry.parse(value)),
        None => entry.unset(file),
    };
    let example = as_typed(&entry.example);
    let invalid = || EditError::Value(format!("{key}: write a value such as `{example}`"));
    let text = text.ok_or_else(invalid)?;
    match Config::parse(&text) {
        Ok(_) => Ok(text),
        // These messages name the choices. Others speak of Rust's types.
        Err(ConfigError::Syntax { message, .. })
            if entry.example.is_str() || message == TimeOfDay::ADVICE =>
        {
            Err(EditError::Value(format!("{key}: {message:.200}")))
        }
        Err(ConfigError::Syntax { .. }) => Err(invalid()),
        Err(error) => Err(EditError::Value(error.to_string())),
    }
}

/// One setting in the manual.
struct Entry {
    /// Empty before the first section.
    section: String,
    name: String,
    example: Item,
    /// Whether the example is the default.
    is_default: bool,
    help: String,
}

impl Entry {
    fn key(&self) -> String {
        let key = format!("{}.{}", self.section, self.name);
        key.trim_start_matches('.').to_owned()
    }

    fn find<'a>(&self, root: &'a Item) -> Option<&'a Item> {
        self.key().split('.').try_fold(root, Item::get)
    }

    /// Reads a value that a person has typed. A wrong one fails the check of the whole file.
    fn parse(&self, typed: &str) -> Item {
        match typed.trim().parse::<Value>() {
            // In quotes, 22:30 is valid in every version of TOML.
            Ok(Value::Datetime(_)) => typed.into(),
            Ok(value) if value.is_str() || !self.example.is_str() => value.into(),
            Err(_)
                if self.example.is_array()
                    && !typed.contains(['"', '\'', ','])
                    && !typed.ends_with(']') =>
            {
                Value::from_iter([typed.trim()]).into()
            }
            _ => typed.into(),
        }
    }

    fn set(&self, file: &Document<String>, mut value: Item) -> Option<String> {
        let uncommented = self.uncomment(file.raw());
        let mut document = uncommented.unwrap_or_else(|| file.clone().into_mut());
        let key = self.key();
        let (table, name) = table_of(&mut document, &key)?;
        let item = table.entry(name).or_insert(Item::None);
        if let Some(old) = item.as_value() {
            *value.as_value_mut()?.decor_mut() = old.decor().clone();
        }
        *item = value;
        Some(document.to_string())
    }

    /// Removes the `#` before this setting, so that its value stands below its explanation. `None`
    /// if its section has no such line, or has the setting already.
    fn uncomment(&self, text: &str) -> Option<DocumentMut> {
        let start = match &*self.section {
            "" => 0,
            section => text.find(&format!("\n[{section}]"))? + 1,
        };
        let section = text[start..].split("\n[").next()?;
        let hash = start + section.find(&format!("\n# {} = ", self.name))? + 1;
        [&text[..hash], &text[hash + 2..]].concat().parse().ok()
    }

    fn unset(&self, file: &Document<String>) -> Option<String> {
        let text = file.raw();
        let Some(span) = self.find(file.as_item()).and_then(Item::span) else {
            return Some(text.to_owned());
        };
        // Removing the key would also remove the comments above it, so it becomes a comment too.
        let name = &self.name;
        if let Some(head) = text[..span.start].strip_suffix(&format!("\n{name} = ")) {
            let rest = &text[span.end..];
            return Some(format!("{head}\n# {name} = {}{rest}", self.example));
        }
        let mut document = file.clone().into_mut();
        let key = self.key();
        let (table, name) = table_of(&mut document, &key)?;
        table.remove(name);
        Some(document.to_string())
    }
}

/// The table for a dotted key, which is created if necessary, and the key's last part.
fn table_of<'a>(
    document: &'a mut DocumentMut,
    mut key: &'a str,
) -> Option<(&'a mut dyn TableLike, &'a str)> {
    let mut table: &mut dyn TableLike = document.as_table_mut();
    while let Some((name, rest)) = key.split_once('.') {
        let inner = table.entry(name).or_insert_with(toml_edit::table);
        table = inner.as_table_like_mut()?;
        key = rest;
    }
    Some((table, key))
}

/// A value on one line, without comments, and without quotes if it is a text.
fn as_typed(item: &Item) -> String {
    match item.clone().into_value() {
        Ok(Value::String(text)) => text.into_value(),
        Ok(Value::Array(mut list)) => {
            list.fmt();
            Value::from(list).decorated("", "").to_string()
        }
        Ok(value) => value.decorated("", "").to_string(),
        Err(_) => String::new(),
    }
}

/// Finds each line `name = value`, with or without a `#`, and the comment above it.
fn read_manual() -> Vec<Entry> {
    // Puts lists on one line.
    let template = Config::template(DEFAULT_NETWORK, 24_001)
        .replace("\n  ", " ")
        .replace("\n]", "]");
    let mut entries = Vec::new();
    let mut section = "";
    let mut help = Vec::new();
    let mut follows_setting = false;
    for line in template.lines() {
        let assignment = line.trim_start_matches("# ");
        let setting = assignment
            .split_once(" = ")
            .filter(|(name, _)| !name.contains(' '))
            .and_then(|(name, value)| Some((name, value.parse::<Item>().ok()?)));
        if let Some((name, example)) = setting {
            let mut entry = Entry {
                section: section.into(),
                name: name.into(),
                example,
                is_default: false,
                help: help.join(" "),
            };
            let alone = format!("{BARE}{} = {}", entry.key(), entry.example);
            let values = Config::parse(&alone).map(|it| Config {
                has_price: false,
                ..it
            });
            entry.is_default = values == Config::parse(BARE);
            entries.push(entry);
            follows_setting = true;
            continue;
        }
        if std::mem::take(&mut follows_setting) || line.is_empty() {
            help.clear();
        }
        match line.strip_prefix('[') {
            Some(heading) => section = heading.trim_end_matches(']'),
            None => help.extend(assignment.split_whitespace()),
        }
    }
    entries
}

impl EditError {
    /// The error for a key that names no setting.
    pub fn no_setting(key: &str) -> Self {
        let meant = keys_named(key.rsplit('.').next().unwrap_or(key));
        if !meant.is_empty() {
            return Self::Section(meant);
        }
        Self::NoSetting(excerpt(key, 64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(text: &str, key: &str, value: Option<&str>) -> String {
        let file = Document::parse(text.to_owned()).expect("TOML");
        changed(&file, key, value).expect(key)
    }

    #[test]
    fn every_optional_setting_can_be_set_and_unset_without_a_trace() {
        let template = Config::template("main", 1);
        for entry in MANUAL.iter() {
            let key = entry.key();
            assert!(entry.help.ends_with('.'), "{key}: {}", entry.help);
            let example = as_typed(&entry.example);
            let bare = Document::parse(change(BARE, &key, Some(&example))).expect("TOML");
            assert_eq!(
                entry.find(bare.as_item()).map(as_typed),
                Some(example.clone())
            );
            if entry
                .find(Document::parse(&template).expect("TOML").as_item())
                .is_none()
            {
                let set = change(&template, &key, Some(&example));
                assert_eq!(set.len(), template.len() - "# ".len(), "{key}");
                assert_eq!(change(&set, &key, None), template, "{key}");
            }
        }
    }

    #[test]
    fn a_change_leaves_the_same_name_in_another_section_alone() {
        let once = change(&Config::template("main", 1), "jobs.cores", Some("3"));
        let config = Config::parse(&change(&once, "jobs.cores", Some("4"))).expect("valid");
        assert_eq!((config.jobs.cores, config.provide.cores), (Some(4), None));
    }

    #[test]
    fn a_setting_in_an_inline_table_is_removed_alone() {
        let text = format!("{BARE}provide = {{ cores = 3, price = 7 }}");
        let config = Config::parse(&change(&text, "provide.cores", None)).expect("valid");
        assert_eq!((config.provide.cores, config.provide.price.0), (None, 7));
    }
}
