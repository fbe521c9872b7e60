//! WebAssembly text for calls of the kernels.

pub const IMPORTS: &str = include_str!("../../../../../specs/vectors/kernels.wat");

/// `words` are the name of a kernel and its arguments.
pub fn call(words: &str) -> String {
    let (name, arguments) = words.split_once(' ').expect("arguments");
    let arguments = arguments
        .split(' ')
        .enumerate()
        .map(|(at, value)| match (name, at) {
            ("product", 1) => format!(" (i64.const {value})"),
            ("attention", 6) => format!(" (f32.const {value})"),
            _ => format!(" (i32.const {value})"),
        });
    format!("(call ${name}{})", String::from_iter(arguments))
}
