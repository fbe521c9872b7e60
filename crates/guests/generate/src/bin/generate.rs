//! `generate`: answers the requests on standard input with the language model `/in/model`.
//! specs/protocol/inference.md §7.

use pocketmesh_generate as generator;
use pocketmesh_guests::arguments;
use pocketmesh_models::generate;
use std::io;
use std::process::ExitCode;

#[unsafe(no_mangle)]
extern "C" fn pocketmesh_warm_up() {
    generator::warm_up();
}

#[unsafe(no_mangle)]
extern "C" fn pocketmesh_read_ahead() -> i32 {
    generator::read_ahead().into()
}

fn main() -> ExitCode {
    generator::run(|generator, defaults| {
        let input = arguments::read_all();
        arguments::finish(
            input.and_then(|input| generate::run(generator, defaults, &input, &mut io::stdout())),
        )
    })
}
