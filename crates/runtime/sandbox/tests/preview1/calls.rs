//! Calls of WASI functions in a short notation: the name, then the arguments.

use crate::preview1::FUNCTIONS;

/// The instruction for a call such as `fd_seek $fd -1 0 32`. An argument is a local, or a constant
/// of the type that the function takes there.
pub fn wasi_call(call: &str) -> String {
    let mut words = call.split_whitespace();
    let name = words.next().expect("a name");
    let (_, types) = FUNCTIONS.iter().find(|(it, _)| *it == name).expect(name);
    assert_eq!(words.clone().count(), types.len(), "arguments of {call}");
    let argument = |(word, letter): (&str, char)| match letter {
        _ if word.starts_with('$') => format!(" (local.get {word})"),
        'l' => format!(" (i64.const {word})"),
        _ => format!(" (i32.const {word})"),
    };
    let arguments: String = words.zip(types.chars()).map(argument).collect();
    format!("(call ${name}{arguments})")
}
