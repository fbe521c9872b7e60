"""llama.cpp, compiled for this machine. `LLAMA_CPP` names the folder with its source."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import llama_cpp  # type: ignore[import-not-found]


def source() -> Path:
    return Path(os.environ["LLAMA_CPP"])


def convert(folder: str, target: str) -> None:
    command = [sys.executable, str(source() / "convert_hf_to_gguf.py"), folder, "--outfile", target]
    ended = subprocess.run([*command, "--outtype=f16"], capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr[-2000:]


def quantise(model: str, name: str) -> str:
    """Returns the path of a copy in a format such as `Q4_K_M`."""
    target = f"{model}.{name}.gguf"
    options = llama_cpp.llama_model_quantize_default_params()
    options.ftype = getattr(llama_cpp, f"LLAMA_FTYPE_MOSTLY_{name}")
    options.allow_requantize = True
    llama_cpp._logger.set_verbose(False)
    assert llama_cpp.llama_model_quantize(model.encode(), target.encode(), options) == 0
    return target


def load(model: str, threads: int = 2, **options: bool) -> Any:
    return llama_cpp.Llama(
        model, n_ctx=1024, n_threads=threads, n_threads_batch=threads, verbose=False, **options
    )
