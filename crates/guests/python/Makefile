# The steps of the recipe. `build` runs them in an empty folder.
# specs/protocol/python.md explains them.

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
	uv pip install -q --python tools/bin/python --compile-bytecode blake3==1.0.8 cython==3.2.9 \
	  zstandard==0.26.0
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

libzstd.a: zstd.unpacked
	cd zstd && wasi-cc -O2 -DZSTD_TRACE=0 -c lib/common/*.c lib/decompress/*.c
	llvm-ar rc $@ zstd/*.o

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
# Each call stores and checks the fuel, so the link inlines those that the profile shows to be hot.
# The profile is from a native build, and fits no function whose source differs for 32 bits.
GUIDED := -flto=thin -fprofile-instr-use=../cpython.profdata -Wno-profile-instr-out-of-date

cpython.profdata: $(RECIPE)/profile.txt.xz tools.done
	xz --decompress --stdout $< >profile.txt
	llvm-profdata merge --output $@ profile.txt

# The parser is left out: with inlined rules, its deepest recursion would exceed the host's stack.
cpython.built: cpython/Makefile cpython.profdata
	$(MAKE) -C cpython Parser/parser.o
	$(MAKE) -C cpython libpython3.13.a EXTRA_CFLAGS='$(GUIDED)'
	$(MAKE) -C cpython $(CPYTHON) pybuilddir.txt
	touch $@

# Packages. Each is installed into a folder of its own under `site`.

MESON := python numpy/vendored-meson/meson/meson.py
numpy_OPTIONS := -Doptimization=2 -Dblas=none -Dlapack=none -Ddisable-threading=true \
  -Ddisable-highway=true -Dcpu-baseline=none -Dcpu-dispatch=none
pandas_OPTIONS := -Doptimization=s
# Meson's `s` is -Oz, which would not inline the small functions in numerical loops of C++.
scipy_OPTIONS = -Doptimization=s -D_without-fortran=true -Duse-pythran=false \
  -Dc_args='$(EXCEPTIONS) -w' -Dcpp_args='$(EXCEPTIONS) -w -Os -I$(WORK)/pybind11/include'
sklearn_OPTIONS = -Doptimization=s -Dc_args='-w -Os' -Dcpp_args='$(EXCEPTIONS) -w -Os'

pandas.configured: | numpy.installed
scipy.configured: | numpy.installed pybind11.unpacked f2py.done
sklearn.configured: | scipy.installed

# scipy generates code with a native numpy. The other packages must not see that.
scipy.configured scipy.installed: private export PYTHONPATH := $(WORK)/f2py
scipy.configured scipy.installed: private PATH := $(WORK)/f2py/bin:$(PATH)
f2py.done: tools.done
	uv pip install -q --python tools/bin/python --compile-bytecode --target f2py numpy==2.5.5
	touch $@

%.configured: %.unpacked | cpython.built
	$(MESON) setup $*/build $* --cross-file $(RECIPE)/tools/cross.ini --wrap-mode nodownload \
	  --prefix / -Dpython.platlibdir=/ -Dpython.purelibdir=/ -Dpython.bytecompile=-1 $($*_OPTIONS)
	touch $@

%.installed: %.configured
	ninja --quiet -C $*/build -j $$(nproc)
	$(MESON) install --quiet --no-rebuild -C $*/build --destdir $(WORK)/site/$*
	install -D $*/PKG-INFO site/$*/$*.dist-info/METADATA
	touch $@

PURE := dateutil joblib cloudpickle narwhals threadpoolctl
$(PURE:%=%.installed): %.installed: %.unpacked
	install -D $*/PKG-INFO site/$*/$(subst dateutil,python_dateutil,$*).dist-info/METADATA
	cp -R $$(ls -d $*/src/$* $*/$* $*/$*.py 2>/dev/null) site/$*
	touch $@

# The parts of the C++ library that Debian's build lacks: exceptions, file streams and locks.
EXCEPTIONS := -fwasm-exceptions -mllvm=-wasm-enable-sjlj -mllvm=-wasm-use-legacy-eh=false \
  -I$(RECIPE)/src/science
CXX_PARTS := $(addprefix libcxxabi/src/,cxa_exception cxa_personality cxa_aux_runtime \
  stdlib_new_delete) $(addprefix libcxx/src/,condition_variable \
  condition_variable_destructor future ios.instantiations mutex mutex_destructor new_helpers \
  system_error thread)

exceptions.o: llvm.unpacked
	cd llvm && wasi-cc $(EXCEPTIONS) -Os -w -DNDEBUG -D_LIBUNWIND_HIDE_SYMBOLS -Ilibunwind/include \
	  -c libunwind/src/Unwind-wasm.c $(RECIPE)/src/science/cxx.c
	cd llvm && wasi-c++ $(EXCEPTIONS) -Os -w -DNDEBUG -std=c++23 -D_LIBCPP_BUILDING_LIBRARY \
	  -D_LIBCXXABI_BUILDING_LIBRARY -DLIBCXX_BUILDING_LIBCXXABI -Ilibcxx/src -Ilibcxxabi/include \
	  -Ilibunwind/include -c $(CXX_PARTS:%=%.cpp)
	wasm-ld --relocatable -o $@ llvm/*.o

F2C_PARTS := [cdirz]_*.c cabs.c pow_[cdirz][di].c s_c*.c

# Only the routines that scipy calls.
liblapack.a: lapack.unpacked f2c.unpacked libf2c.unpacked $(RECIPE)/tools/lapack.py | scipy.installed
	rm -rf $@ lapack/c && mkdir lapack/c
	sed 's/long int/int/' libf2c/f2c.h0 >lapack/c/f2c.h
	llvm-nm --undefined-only $$(find site/scipy -name '*.so') | python $(RECIPE)/tools/lapack.py lapack/c
	cd lapack/c && wasi-cc -w -fno-strict-aliasing -Oz -c lapack-*.c
	cd lapack/c && wasi-cc -w -fno-strict-aliasing -O2 -I. -DIEEE_COMPLEX_DIVIDE -DNO_OVERWRITE -c \
	  blas-*.c $(RECIPE)/src/science/lapack.c $(addprefix ../../libf2c/,$(F2C_PARTS))
	llvm-ar rc $@ lapack/c/*.o

# Our own products, sort, `exp` and `log`. Complex numbers follow Fortran's rules, as in BLAS.
numeric.o: tools.done $(wildcard $(RECIPE)/src/numeric/*)
	rm -rf numeric && mkdir numeric
	cd numeric && wasi-c++ -std=gnu++23 -O2 -Wall -Werror -fno-exceptions -fcx-fortran-rules \
	  -ffp-contract=off -c $(RECIPE)/src/numeric/*.cpp
	wasm-ld --relocatable -o $@ numeric/*.o

# What we add to the standard library. `zoneinfo` needs tzdata.
standard.installed: cpython.built tzdata.unpacked $(RECIPE)/src/_task.py
	mkdir -p standard
	cp -R cpython/build/lib.*/_sysconfigdata*.py tzdata/src/tzdata $(RECIPE)/src/_task.py standard
	touch $@

# The runtimes

python-numpy_PACKAGES := numpy
python-numpy_OPTIONS := numeric.o
python-numpy.wasm: numeric.o
# scipy precedes pandas. Otherwise the type of its catch blocks gets an index from 64 to 127, which
# --compress-relocations writes without its sign, and the module is invalid.
python-science_PACKAGES := numpy scipy sklearn pandas $(PURE)
python-science_OPTIONS := -DSCIENCE -Izstd/lib --embed-dir=. $(RECIPE)/src/science/unpack.c \
  numeric.o exceptions.o -llapack -lsetjmp -lzstd
python-science.wasm: numeric.o exceptions.o liblapack.a libzstd.a \
  $(RECIPE)/src/science/unpack.c
# The library has no sources, so the columns of its bytecode would mark nothing in a traceback.
python-science_PACK := -X no_debug_ranges
WRAPPED := open stat lstat opendir readdir closedir Py_FinalizeEx Py_Exit
# With `NO_NAMES=`, a trap names its functions.
NO_NAMES := -Wl,--strip-all,--compress-relocations

# The stack comes first, so that an overflow traps and overwrites nothing.
%.wasm: standard.installed $$(addsuffix .installed,$$($$*_PACKAGES)) $(RECIPE)/tools/pack.py \
  $(wildcard $(RECIPE)/src/*.[ch])
	python $($*_PACK) $(RECIPE)/tools/pack.py $* $(addprefix site/,$($*_PACKAGES))
	wasi-cc -std=gnu23 -O2 -DNDEBUG -I$(RECIPE)/src -Icpython -Icpython/Include -o $@ -nostartfiles \
	  $(RECIPE)/src/*.c $*.c @$*.objects $($*_OPTIONS) \
	  $(addprefix cpython/,$(CPYTHON)) -L. -lz -lbz2 -llzma \
	  $(WRAPPED:%=-Wl,--wrap=%) -Wl,--stack-first,-z,stack-size=4194304,--fatal-warnings \
	  -Wl,--lto-O3 $(NO_NAMES)

# Unpacking takes as much memory as the dictionary.
dist/%.wasm.xz: %.wasm
	mkdir -p dist
	xz --threads 1 --lzma2=dict=16MiB,pb=0 --stdout $< >$@

RUNTIMES := python python-numpy python-science
LICENCES := cpython/Doc/license.rst bzip2/LICENSE xz/COPYING.0BSD tzdata/LICENSE \
  sysroot/usr/share/doc/wasi-libc/copyright sysroot/usr/share/doc/libc++-22-dev-wasm32/copyright \
  numpy/LICENSE.txt pandas/LICENSE pandas/LICENSES/* scipy/LICENSE*.txt sklearn/COPYING \
  $(PURE:%=%/LICENSE*) pybind11/LICENSE lapack/LICENSE libf2c/Notice zstd/LICENSE
# These contain the code of others.
BUNDLES := numpy/numpy pandas/subprojects scipy/scipy scipy/subprojects sklearn/sklearn

.PHONY: dist
dist: $(RUNTIMES:%=dist/%.wasm.xz)
	python $(RECIPE)/tools/describe.py $(RUNTIMES) >dist/runtimes.json
	tail -n +1 $(LICENCES) $$(find $(BUNDLES) -type f -not -name '*.yml' | \
	  grep -iE '(licen[sc]e|copying|copyright)[^/]*$$' | sort) >dist/LICENSES.txt
	head -v -n 23 cpython/Modules/_hacl/Hacl_Hash_SHA2.c >>dist/LICENSES.txt
