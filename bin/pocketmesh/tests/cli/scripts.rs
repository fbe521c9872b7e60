//! Python scripts as programs. Only the smallest runtime runs, and is compiled once for all tests.

use crate::lone::LoneDaemon;
use crate::program::{Place, assert_contains, text_of, typed};
use std::{collections::BTreeSet, fs, sync::Once};

/// A place with this user's compiled programs, among which is Python.
pub fn place_with_python() -> Place {
    static COMPILED: Once = Once::new();
    let place = Place::new();
    COMPILED.call_once(|| drop(place.ok(&["exec", "builtin:python", "--", "-c", "pass"])));
    place
}

fn write(place: &Place, files: &[(&str, &str)]) {
    for (name, text) in files {
        fs::create_dir_all(place.path(name).parent().expect("a folder")).expect("a folder");
        place.file(name, text);
    }
}

#[test]
fn only_imported_modules_go_along_also_in_a_job_file_and_for_a_reduction() {
    let place = place_with_python();
    write(
        &place,
        &[
            (
                "src/task.py",
                "import sys\nfrom kit import f\nprint(f(sys.argv[1]))",
            ),
            ("src/kit/__init__.py", "from .deep.square import f"),
            (
                "src/kit/deep/square.py",
                "import kit, two\nf = lambda n: int(n) ** two.N",
            ),
            ("src/two.py", "N = 2  # import secret"),
            (
                "src/total.py",
                "import sys, two\nprint(sum(map(int, sys.stdin)))",
            ),
            ("src/secret.py", ""),
            ("src/kit/secret.py", ""),
        ],
    );
    assert_eq!(
        place.ok(&typed("exec src/task.py -i src: -- 7", &[])),
        "49\n"
    );

    let line = "run src/task.py --range 0..4 --reduce src/total.py --dry-run -- {index}";
    let job = place.ok(&typed(line, &[]));
    assert_eq!(job.matches("# /in/").count(), 5, "{job}");
    let _daemon = LoneDaemon::start(&place);
    let ran = place.run(&["job", "submit", &place.file("job.toml", job)]);
    assert_eq!(ran.succeeds(), "14\n");
    assert_contains(&ran.stderr, "kit/deep/square.py");
}

#[test]
fn a_failed_task_is_repeated_with_a_repaired_script() {
    let place = place_with_python();
    let _daemon = LoneDaemon::start(&place);
    place.file("task.py", "1 / 0");
    let failed = place.run(&["run", "task.py", "--", "word"]);
    assert_contains(&failed.stderr, "ZeroDivisionError");
    let job = text_of(&place.run(&["job", "list", "--json"]).json()[0]["id"]);
    place.file("fixed.py", "import sys\nprint(sys.argv)");
    let repeated = place.ok(&typed("exec fixed.py --job {} --task 0", &[&job]));
    assert_eq!(repeated, "['/in/fixed.py', 'word']\n");
}

#[test]
fn scripts_run_as_people_save_them() {
    let place = place_with_python();
    place.file("part.py", "");
    let scripts: [(&str, &[u8]); 4] = [
        (
            "My {index}.PY",
            "\u{feff}import \\\r\npart\r\nprint('é')".as_bytes(),
        ),
        ("mac.py", "# old\rimport part\rprint('é')\r".as_bytes()),
        ("latin.py", b"# coding: latin-1\nimport part\nprint('\xe9')"),
        (
            "tool",
            "#!/usr/bin/env python3\nimport part\nprint('é')".as_bytes(),
        ),
    ];
    for (name, bytes) in scripts {
        assert_eq!(place.ok(&["exec", &place.file(name, bytes)]), "é\n");
    }
    place.file("wide.py", b"\xff\xfe1\0");
    place.refuses("exec wide.py", &["wide.py", "UTF-8"]);
}

#[test]
fn imports_that_cannot_work_are_named_without_a_daemon() {
    let place = Place::new();
    write(
        &place,
        &[
            ("task.py", "def later():\n  import part\nimport part"),
            ("part.py", "\nimport torch.nn"),
            (
                "careful.py",
                "try:\n  import part\nexcept ImportError: pass",
            ),
            ("site/torch/nn.py", ""),
            ("dice.py", "import random"),
            ("random.py", ""),
        ],
    );
    place.refuses("run task.py", &["part.py:2", "`torch`", "run --native"]);
    place.ok(&typed("run --dry-run careful.py", &[]));
    place.ok(&typed("run --dry-run task.py -i site/torch:torch", &[]));
    place.refuses("run dice.py", &["random.py", "rename"]);
    place.refuses("run careful.py -i dice.py:part.py", &["/in/part.py"]);
    place.refuses("run careful.py --check dice.py", &["WebAssembly"]);
}

#[test]
fn installed_packages_go_along_with_their_data_and_dependencies() {
    let place = place_with_python();
    let bar = "import pkgutil, paint\nSHAPE = pkgutil.get_data('bar', 'shape.txt')\n\
               def for_tables():\n  import pandas";
    let requires = "Requires-Dist: Paint.Box>=1\nRequires-Dist: fast; extra == 'fast'\n";
    write(
        &place,
        &[
            (
                "task.py",
                "import bar, os\nprint(bar.SHAPE, os.path.exists('bar'))",
            ),
            ("quick.py", "import fast"),
            ("lib/site-packages/bar/__init__.py", bar),
            ("lib/site-packages/bar/shape.txt", "#"),
            ("lib/site-packages/bar-1.dist-info/METADATA", requires),
            (
                "lib/site-packages/bar-1.dist-info/RECORD",
                "bar/__init__.py,,\nbar/shape.txt,,\n",
            ),
            ("lib/site-packages/paint.py", ""),
            (
                "lib/site-packages/paint_box-1.dist-info/RECORD",
                "paint.py,,\n",
            ),
            (
                "lib/site-packages/fast-1.dist-info/RECORD",
                "fast.abi3.so,,\n",
            ),
        ],
    );
    let site = place.path("lib/site-packages").display().to_string();
    let run = |line| place.run_with(("PYTHONPATH", &site), &typed(line, &[]));
    assert_eq!(run("exec task.py").succeeds(), "b'#' False\n");
    run("run quick.py").fails(2, &["the package fast has compiled code"]);
    for line in [
        "run --dry-run task.py",
        "run --dry-run task.py -i lib/site-packages:",
    ] {
        assert_contains(run(line).succeeds(), "runs in builtin:python\n");
    }
}

#[test]
fn a_runtime_that_does_not_fit_the_memory_is_refused_before_it_is_compiled() {
    let place = Place::cold();
    place.ok(&typed("init --profile phone", &[]));
    let _daemon = LoneDaemon::start(&place);
    let ran = place.run(&["run", &place.file("task.py", "import pandas")]);
    assert_contains(&ran.stderr, "needs more memory");
    assert_contains(&ran.stderr, "programs --compile");
}

#[test]
fn the_smallest_runtime_with_the_imports_is_chosen() {
    let place = Place::new();
    place.file("part.py", "def f():\n  import numpy.fft");
    for (text, runtime) in [("import json", "python"), ("import part", "python-numpy")] {
        let job = place.ok(&["run", "--dry-run", &place.file("task.py", text)]);
        assert_contains(&job, &format!("runs in builtin:{runtime}\n"));
    }
}

#[test]
fn tasks_differ_in_all_that_programs_take_their_seeds_from() {
    const TASKS: usize = 8;
    let place = place_with_python();
    let _daemon = LoneDaemon::start(&place);
    let script = "from random import random\nfrom time import *\n\
        print(int(time()), time_ns() // 10**6 % 2**32, int(monotonic()), process_time(), random())";
    let script = place.file("seeds.py", script);
    let printed = place.ok(&["run", &script, "--range", &format!("0..{TASKS}")]);
    for column in 0..5 {
        let seeds = printed.lines().map(|line| line.split(' ').nth(column));
        assert_eq!(BTreeSet::from_iter(seeds).len(), TASKS, "{printed}");
    }
}

/// The ways to recurse through C that take the most of the host's stack for each level.
const ENDLESS_RECURSIONS: &str = r#"
import functools, sys

class Endless:
    def __lt__(self, other): [self, other].sort()
    def __getattr__(self, name): return self.other

def evaluate(): eval("evaluate()")
def generate(): yield sum(generate())

@functools.cache
def depth(n): return n and depth(n - 1) + 1

sys.setrecursionlimit(10**6)
print(depth(390))
for way in lambda: Endless() < Endless(), lambda: Endless().x, evaluate, lambda: next(generate()):
    try: way()
    except RecursionError: print("raised")
"#;

#[test]
fn endless_recursion_raises_before_the_stack_of_the_host_ends() {
    let place = place_with_python();
    let printed = place.ok(&["exec", &place.file("deep.py", ENDLESS_RECURSIONS)]);
    assert_eq!(printed, format!("390\n{}", "raised\n".repeat(4)));
}

#[test]
fn the_collector_frees_a_cycle_with_a_methodcaller() {
    let place = place_with_python();
    let script = "import gc, operator\ncycle = {}\ncycle[0] = operator.methodcaller('f', cycle)\n\
        del cycle\nprint(gc.collect() > 0)";
    assert_eq!(
        place.ok(&["exec", &place.file("cycle.py", script)]),
        "True\n"
    );
}
