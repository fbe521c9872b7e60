# The steps of the recipe. `build` runs them in an empty folder; specs/python.md explains them.

RECIPE := $(patsubst %/,%,$(dir $(abspath $(MAKEFILE_LIST))))
export WORK := $(CURDIR)
export PATH := $(RECIPE)/tools:$(WORK)/tools/bin:$(PATH)
# Nothing of the machine or the day may reach the bytes.
export SOURCE_DATE_EPOCH := 0
export PYTHONHASHSEED := 0
export LC_ALL := C.UTF-8
unexport CFLAGS CXXFLAGS CPPFLAGS LDFLAGS PYTHONPATH

CROSS := --quiet --host=wasm32-wasip1 --build=x86_64-linux-gnu CC=wasi-cc AR=llvm-ar RANLIB=llvm-ranlib

.DELETE_ON_ERROR:
.SECONDARY:
.SECONDEXPANSION:
.SUFFIXES:

tools.done:
	micromamba create -qy -p $(WORK)/tools -c conda-forge python=3.13.15 clang-22=22.1.0 \
	  libllvm22=22.1.2 lld=22.1.2 llvm-tools=22.1.2 ninja=1.13.2 pkgconf=2.5.1 uv=0.12.21
	uv pip install -q --python tools/bin/python blake3==1.0.8 cython==3.2.9
	unpack sysroot
	touch $@

%.unpacked: $$(wildcard $(RECIPE)/patches/$$*.patch) tools.done
	unpack $*
	touch $@

# CPython and its libraries

libz.a: zlib.unpacked
	cd zlib && wasi-cc -O2 -c adler32.c crc32.c deflate.c inffast.c inflate.c inftrees.c trees.c zutil.c
	llvm-ar rc $@ zlib/*.o

libbz2.a: bzip2.unpacked
	cd bzip2 && wasi-cc -Os -c blocksort.c bzlib.c compress.c crctable.c decompress.c huffman.c randtable.c
	llvm-ar rc $@ bzip2/*.o

liblzma.a: xz.unpacked
	cd xz && ./configure $(CROSS) CFLAGS=-Os --disable-shared --disable-threads --disable-nls
	$(MAKE) -C xz/src/liblzma
	cp xz/src/liblzma/.libs/$@ $@

cpython/Makefile: cpython.unpacked libz.a libbz2.a liblzma.a
	cd cpython && CONFIG_SITE=Tools/wasm/config.site-wasm32-wasi ./configure $(CROSS) --prefix=/usr \
	  --with-build-python=python --with-pymalloc --without-mimalloc --without-system-libmpdec \
	  --with-pkg-config=no --disable-test-modules --disable-ipv6 OPT='-DNDEBUG -O3' \
	  CPPFLAGS='-I../zlib -I../bzip2 -I../xz/src/liblzma/api' LDFLAGS=-L.. ac_cv_lib_z_gzread=yes \
	  ac_cv_func_dlopen=no ac_cv_lib_dl_dlopen=no

CPYTHON := libpython3.13.a Modules/_decimal/libmpdec/libmpdec.a Modules/expat/libexpat.a \
  Modules/_hacl/libHacl_Hash_SHA2.a

cpython.built: cpython/Makefile
	$(MAKE) -C cpython $(CPYTHON) pybuilddir.txt
	touch $@

# Packages. Each is installed into a folder of its own under `site`.

MESON := python numpy/vendored-meson/meson/meson.py
numpy_OPTIONS := -Doptimization=2 -Dblas=none -Dlapack=none -Ddisable-threading=true \
  -Ddisable-highway=true -Dcpu-baseline=none -Dcpu-dispatch=none

%.configured: %.unpacked | cpython.built
	$(MESON) setup $*/build $* --cross-file $(RECIPE)/tools/cross.ini --wrap-mode nodownload \
	  --prefix / -Dpython.platlibdir=/ -Dpython.purelibdir=/ -Dpython.bytecompile=-1 $($*_OPTIONS)
	touch $@

%.installed: %.configured
	ninja --quiet -C $*/build -j $$(nproc)
	$(MESON) install --quiet --no-rebuild -C $*/build --destdir $(WORK)/site/$*
	install -D $*/PKG-INFO site/$*/$*.dist-info/METADATA
	touch $@

# What we add to the standard library. `zoneinfo` needs tzdata.
standard.installed: cpython.built tzdata.unpacked $(RECIPE)/src/_task.py
	mkdir -p standard
	cp -R cpython/build/lib.*/_sysconfigdata*.py tzdata/src/tzdata $(RECIPE)/src/_task.py standard
	touch $@

# The runtimes

python-numpy_PACKAGES := numpy
WRAPPED := open stat lstat opendir readdir closedir Py_FinalizeEx Py_Exit
# With `NO_NAMES=`, a trap names its functions.
NO_NAMES := -Wl,--strip-all,--compress-relocations

# The stack comes first, so that an overflow traps and overwrites nothing.
%.wasm: standard.installed $$(addsuffix .installed,$$($$*_PACKAGES)) $(RECIPE)/tools/pack.py \
  $(wildcard $(RECIPE)/src/*.[ch])
	python $(RECIPE)/tools/pack.py $* $(addprefix site/,$($*_PACKAGES))
	wasi-cc -std=gnu23 -O2 -DNDEBUG -I$(RECIPE)/src -Icpython -Icpython/Include -o $@ -nostartfiles \
	  $(RECIPE)/src/*.c $*.c @$*.objects $(addprefix cpython/,$(CPYTHON)) -L. -lz -lbz2 -llzma \
	  $(WRAPPED:%=-Wl,--wrap=%) -Wl,--stack-first,-z,stack-size=4194304,--fatal-warnings $(NO_NAMES)

# Unpacking takes as much memory as the dictionary.
dist/%.wasm.xz: %.wasm
	mkdir -p dist
	xz --threads 1 --lzma2=dict=16MiB,pb=0 --stdout $< >$@

RUNTIMES := python python-numpy
LICENCES := cpython/Doc/license.rst bzip2/LICENSE xz/COPYING.0BSD tzdata/LICENSE \
  sysroot/usr/share/doc/wasi-libc/copyright sysroot/usr/share/doc/libc++-22-dev-wasm32/copyright \
  numpy/LICENSE.txt

.PHONY: dist
dist: $(RUNTIMES:%=dist/%.wasm.xz)
	python $(RECIPE)/tools/describe.py $(RUNTIMES) >dist/runtimes.json
	tail -n +1 $(LICENCES) $$(find numpy/numpy -iname '*LICENSE*' -type f | sort) >dist/LICENSES.txt
	head -v -n 23 cpython/Modules/_hacl/Hacl_Hash_SHA2.c >>dist/LICENSES.txt
