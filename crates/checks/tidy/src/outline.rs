//! The outline of one Rust file: its tokens, its comments, and the extent of its functions and
//! tests.
//!
//! The file is lexed and parsed, not searched as text. So a word inside a string is not mistaken
//! for code, and the bodies of macros are included. The outline is plain data, because the parser's
//! spans are valid only on the thread that made them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use proc_macro2::{TokenStream, TokenTree};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

/// The longest arm of a `match` that only dispatches: a pattern, and a call with its arguments.
pub const ARM_LINES_MAX: usize = 8;

/// A token, and the line where it begins.
#[derive(Clone, Debug)]
pub struct Token {
    /// As written. A string literal keeps its quotes.
    pub text: String,
    /// Counted from 1.
    pub line: usize,
}

/// A comment, or several in a row. Doc comments are included.
#[derive(Clone, Debug)]
pub struct Comment {
    /// As written, including the slashes.
    pub text: String,
    /// The line where it begins, counted from 1.
    pub line: usize,
}

/// A function, method or provided trait method.
#[derive(Clone, Debug)]
pub struct Function {
    /// `name`, or `Type::name` inside an `impl` or a trait.
    pub name: String,
    /// The line of the signature, counted from 1.
    pub line: usize,
    /// The number of lines from the signature to the closing brace, inclusive.
    pub lines: usize,
    /// How many of them are in short arms of a `match`.
    pub dispatch_lines: usize,
    /// Without `self`.
    pub parameters: Vec<Parameter>,
    /// The fields that its patterns name, as `Type::field`.
    pub matched_fields: BTreeSet<String>,
}

/// A parameter of a function.
#[derive(Clone, Debug)]
pub struct Parameter {
    /// `None` if a pattern takes the value apart.
    pub name: Option<String>,
    /// `T` for `T`, `&T` and `&mut T`, without its path and its arguments.
    pub type_name: String,
}

/// A struct or enum at the top level of a file.
#[derive(Clone, Debug)]
pub struct Type {
    pub name: String,
    /// The line of its name, counted from 1.
    pub line: usize,
    /// The fields of a struct that are not plain `pub`. Those of a tuple go by their numbers.
    pub private_fields: Vec<String>,
}

/// Everything that the rules need to know about one file.
#[derive(Clone, Debug)]
pub struct Outline {
    /// Relative to the root of the repository, with `/` between names.
    pub path: String,
    pub lines: usize,
    /// In order, including delimiters.
    pub tokens: Vec<Token>,
    pub comments: Vec<Comment>,
    /// In order of appearance.
    pub functions: Vec<Function>,
    pub types: Vec<Type>,
    /// The lines of each top-level `#[cfg(test)]` module.
    pub test_modules: Vec<RangeInclusive<usize>>,
}

/// A file could not be parsed.
#[derive(Debug, thiserror::Error)]
#[error("{path}:{line}: not valid Rust: {reason}")]
pub struct ParseError {
    pub path: String,
    /// Counted from 1.
    pub line: usize,
    pub reason: String,
}

impl Outline {
    /// Parses `text`, the contents of the file at `path`.
    ///
    /// # Errors
    /// Fails if `text` is not a complete Rust file.
    pub fn of(path: &str, text: &str) -> Result<Self, ParseError> {
        let failed = |error: syn::Error| ParseError {
            path: path.to_owned(),
            line: error.span().start().line,
            reason: error.to_string(),
        };
        let stream: TokenStream = text
            .parse()
            .map_err(|error| failed(syn::Error::from(error)))?;
        let mut lexed = Vec::new();
        flatten(stream.clone(), &mut lexed);
        let file: syn::File = syn::parse2(stream).map_err(failed)?;
        let mut functions = FunctionVisitor::default();
        functions.visit_file(&file);
        let (tokens, comments) = split_comments(text, &lexed);
        Ok(Self {
            path: path.to_owned(),
            lines: text.lines().count(),
            tokens,
            comments,
            functions: functions.found,
            types: file.items.iter().filter_map(type_of).collect(),
            test_modules: file.items.iter().filter_map(test_module_lines).collect(),
        })
    }

    /// The folder of the file's crate, and the path of its module there. `None` outside `src/`.
    pub fn module(&self) -> Option<(&str, Vec<&str>)> {
        let (folder, name) = self.path.split_once("/src/")?;
        let module = match name.trim_suffix(".rs").trim_suffix("/mod") {
            "lib" | "main" => Vec::new(),
            name => name.split('/').collect(),
        };
        Some((folder, module))
    }

    /// The lines where the tokens of `pattern` follow one another.
    pub fn lines_with(&self, pattern: &[&str]) -> Vec<usize> {
        let matches = |window: &&[Token]| {
            window
                .iter()
                .zip(pattern)
                .all(|(token, wanted)| token.text == *wanted)
        };
        self.tokens
            .windows(pattern.len())
            .filter(matches)
            .map(|window| window[0].line)
            .collect()
    }

    /// The tokens in the lines of one of this file's functions.
    pub fn tokens_of(&self, function: &Function) -> &[Token] {
        let before = |line| self.tokens.partition_point(|token| token.line < line);
        &self.tokens[before(function.line)..before(function.line + function.lines)]
    }

    /// Whether `line` is in a `#[cfg(test)]` module.
    pub fn is_test_line(&self, line: usize) -> bool {
        self.test_modules.iter().any(|lines| lines.contains(&line))
    }

    /// Whether the whole file is test code: it is under `tests/`, or it is a `tests` module in a
    /// file of its own.
    pub fn is_test_file(&self) -> bool {
        self.path
            .split('/')
            .any(|part| part == "tests" || part.ends_with("tests.rs"))
    }

    /// The number of lines without `#[cfg(test)]` modules.
    pub fn lines_without_tests(&self) -> usize {
        let tests: usize = self
            .test_modules
            .iter()
            .map(|lines| lines.end() - lines.start() + 1)
            .sum();
        self.lines.saturating_sub(tests)
    }
}

/// The source files of each crate, by its folder. Test files are left out.
pub fn by_crate(outlines: &[Outline]) -> BTreeMap<&str, Vec<&Outline>> {
    let mut crates = BTreeMap::<_, Vec<_>>::new();
    for file in outlines.iter().filter(|file| !file.is_test_file()) {
        if let Some((folder, _)) = file.module() {
            crates.entry(folder).or_default().push(file);
        }
    }
    crates
}

/// The position of a token: its bytes in the file, and the line where it begins.
type Place = (Range<usize>, usize);

fn flatten(stream: TokenStream, into: &mut Vec<Place>) {
    let place = |span: proc_macro2::Span| (span.byte_range(), span.start().line);
    for tree in stream {
        match tree {
            TokenTree::Group(group) => {
                into.push(place(group.span_open()));
                flatten(group.stream(), into);
                into.push(place(group.span_close()));
            }
            leaf => into.push(place(leaf.span())),
        }
    }
}

/// Separates tokens from comments. The lexer turns a doc comment into attribute tokens that all
/// span the comment, and it skips other comments, which are therefore in the gaps between tokens.
fn split_comments(text: &str, lexed: &[Place]) -> (Vec<Token>, Vec<Comment>) {
    let mut tokens = Vec::new();
    let mut comments = Vec::new();
    let mut end_of_last = 0;
    for (bytes, line) in lexed {
        if bytes.start < end_of_last {
            continue;
        }
        comments.extend(comment_in_gap(text, end_of_last..bytes.start));
        let line = *line;
        let text = text[bytes.clone()].to_owned();
        if is_comment(&text) {
            comments.push(Comment { text, line });
        } else {
            tokens.push(Token { text, line });
        }
        end_of_last = bytes.end;
    }
    comments.extend(comment_in_gap(text, end_of_last..text.len()));
    (tokens, comments)
}

fn is_comment(text: &str) -> bool {
    text.starts_with("//") || text.starts_with("/*")
}

/// The text between two tokens, if it is more than white space.
fn comment_in_gap(text: &str, gap: Range<usize>) -> Option<Comment> {
    let comment = text[gap.clone()].trim_start();
    let start = gap.end - comment.len();
    (!comment.is_empty()).then(|| Comment {
        text: comment.trim_end().to_owned(),
        line: text[..start].matches('\n').count() + 1,
    })
}

fn type_of(item: &syn::Item) -> Option<Type> {
    let (name, private_fields) = match item {
        syn::Item::Struct(item) => (&item.ident, private_fields_of(item)),
        syn::Item::Enum(item) => (&item.ident, Vec::new()),
        _ => return None,
    };
    Some(Type {
        name: name.to_string(),
        line: name.span().start().line,
        private_fields,
    })
}

fn private_fields_of(item: &syn::ItemStruct) -> Vec<String> {
    let fields = item.fields.iter().enumerate();
    fields
        .filter(|(_, field)| !matches!(field.vis, syn::Visibility::Public(_)))
        .map(|(number, field)| match &field.ident {
            Some(name) => name.to_string(),
            None => number.to_string(),
        })
        .collect()
}

fn parameter_of(input: &syn::FnArg) -> Option<Parameter> {
    let syn::FnArg::Typed(input) = input else {
        return None;
    };
    let name = match &*input.pat {
        syn::Pat::Ident(pattern) => Some(pattern.ident.to_string()),
        _ => None,
    };
    Some(Parameter {
        name,
        type_name: type_name(&input.ty),
    })
}

fn test_module_lines(item: &syn::Item) -> Option<RangeInclusive<usize>> {
    let syn::Item::Mod(module) = item else {
        return None;
    };
    module.content.as_ref()?;
    module
        .attrs
        .iter()
        .any(is_cfg_test)
        .then(|| module.span().start().line..=module.span().end().line)
}

fn is_cfg_test(attribute: &syn::Attribute) -> bool {
    attribute.path().is_ident("cfg")
        && attribute
            .parse_args::<syn::Ident>()
            .is_ok_and(|ident| ident == "test")
}

#[derive(Default)]
struct FunctionVisitor {
    /// The enclosing types and traits, the innermost last.
    owners: Vec<String>,
    found: Vec<Function>,
}

impl FunctionVisitor {
    fn record(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let first = signature.span().start().line;
        let last = body.span().end().line;
        let owner = self
            .owners
            .last()
            .map_or_else(String::new, |owner| format!("{owner}::"));
        let name = format!("{owner}{}", signature.ident);
        let mut arms = ShortArms::default();
        arms.visit_block(body);
        let mut patterns = StructPatterns::default();
        patterns.visit_signature(signature);
        patterns.visit_block(body);
        self.found.push(Function {
            name,
            line: first,
            lines: last - first + 1,
            dispatch_lines: arms.lines.len(),
            parameters: signature.inputs.iter().filter_map(parameter_of).collect(),
            matched_fields: patterns.fields,
        });
    }

    fn within(&mut self, owner: String, visit: impl FnOnce(&mut Self)) {
        self.owners.push(owner);
        visit(self);
        self.owners.pop();
    }
}

impl<'ast> Visit<'ast> for FunctionVisitor {
    fn visit_item_fn(&mut self, function: &'ast syn::ItemFn) {
        self.record(&function.sig, &function.block);
        visit::visit_item_fn(self, function);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.record(&function.sig, &function.block);
        visit::visit_impl_item_fn(self, function);
    }

    fn visit_trait_item_fn(&mut self, function: &'ast syn::TraitItemFn) {
        if let Some(body) = &function.default {
            self.record(&function.sig, body);
        }
        visit::visit_trait_item_fn(self, function);
    }

    fn visit_item_impl(&mut self, block: &'ast syn::ItemImpl) {
        self.within(type_name(&block.self_ty), |visitor| {
            visit::visit_item_impl(visitor, block)
        });
    }

    fn visit_item_trait(&mut self, item: &'ast syn::ItemTrait) {
        self.within(item.ident.to_string(), |visitor| {
            visit::visit_item_trait(visitor, item)
        });
    }
}

#[derive(Default)]
struct ShortArms {
    lines: BTreeSet<usize>,
}

impl<'ast> Visit<'ast> for ShortArms {
    fn visit_arm(&mut self, arm: &'ast syn::Arm) {
        let span = arm.span();
        let lines = span.start().line..span.end().line + 1;
        if lines.len() <= ARM_LINES_MAX {
            self.lines.extend(lines);
        }
        visit::visit_arm(self, arm);
    }
}

#[derive(Default)]
struct StructPatterns {
    fields: BTreeSet<String>,
}

impl<'ast> Visit<'ast> for StructPatterns {
    fn visit_pat_struct(&mut self, pattern: &'ast syn::PatStruct) {
        for field in &pattern.fields {
            if let Some(last) = pattern.path.segments.last()
                && let syn::Member::Named(name) = &field.member
            {
                self.fields.insert(format!("{}::{name}", last.ident));
            }
        }
        visit::visit_pat_struct(self, pattern);
    }
}

fn type_name(ty: &syn::Type) -> String {
    match ty {
        syn::Type::Path(path) => path
            .path
            .segments
            .last()
            .map_or_else(String::new, |last| last.ident.to_string()),
        syn::Type::Reference(reference) => type_name(&reference.elem),
        _ => "_".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = "//! What it is.\n\
        \n\
        /* a block */ struct Peer; // beside code\n\
        impl Peer {\n\
            fn handle(&self) {\n\
                let text = \"// not a comment\";\n\
            }\n\
        }\n\
        #[cfg(test)]\n\
        mod tests {\n\
            fn claim() {}\n\
        }\n\
        // at the end\n";

    fn sample() -> Outline {
        Outline::of("sample.rs", SAMPLE).unwrap()
    }

    #[test]
    fn comments_are_distinguished_from_strings() {
        let comments: Vec<_> = sample()
            .comments
            .into_iter()
            .map(|comment| (comment.line, comment.text))
            .collect();
        let expected = [
            (1, "//! What it is."),
            (3, "/* a block */"),
            (3, "// beside code"),
            (13, "// at the end"),
        ];
        assert_eq!(
            comments,
            expected.map(|(line, text)| (line, text.to_owned()))
        );
    }

    #[test]
    fn functions_carry_their_type_and_their_length() {
        let outline = sample();
        let functions: Vec<_> = outline
            .functions
            .iter()
            .map(|f| (f.name.as_str(), f.line, f.lines))
            .collect();
        assert_eq!(functions, [("Peer::handle", 5, 3), ("claim", 11, 1)]);
    }

    #[test]
    fn lines_of_test_modules_are_not_counted() {
        let outline = sample();
        assert_eq!((outline.lines, outline.lines_without_tests()), (13, 9));
        assert!(outline.is_test_line(11) && !outline.is_test_line(5));
    }

    #[test]
    fn a_pattern_of_tokens_is_found_at_its_line() {
        assert_eq!(sample().lines_with(&["impl", "Peer", "{"]), [4]);
    }

    #[test]
    fn invalid_rust_is_refused_with_its_line() {
        let error = Outline::of("broken.rs", "fn one() {}\nfn two( {}\n").unwrap_err();
        assert!(
            error.to_string().starts_with("broken.rs:2: not valid Rust"),
            "{error}"
        );
    }
}
