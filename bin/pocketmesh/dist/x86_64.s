# Copies and fills long blocks with the processor's string instructions. Zig's C library moves 16
# bytes at a time, which took a fifth of a transfer's processor time. Short blocks still go to the
# library, because these instructions start too slowly.
#
# Compares eight bytes at a time. The library compares one, and most keys of our maps are hashes of
# 32 bytes. `build` links with `--wrap` for all these functions, and `check` tests them.

        .intel_syntax noprefix
        .set LONG_BYTES, 1024
        .text

        .globl __wrap_memcpy
__wrap_memcpy:                  # rdi: to, rsi: from, rdx: length. Returns `to`.
        cmp rdx, LONG_BYTES
        jb __real_memcpy
        mov rax, rdi
        mov rcx, rdx
        rep movsb
        ret

        .globl __wrap_memset
__wrap_memset:                  # rdi: to, esi: byte, rdx: length. Returns `to`.
        cmp rdx, LONG_BYTES
        jb __real_memset
        mov r8, rdi
        mov eax, esi
        mov rcx, rdx
        rep stosb
        mov rax, r8
        ret

        .globl __wrap_memcmp, __wrap_bcmp
__wrap_bcmp:
__wrap_memcmp:                  # rdi, rsi: the blocks, rdx: length. Returns their order, as a sign.
        cmp rdx, 8
        jb __real_memcmp
        mov rax, [rdi]
        mov rcx, [rsi]
        add rdi, 8
        add rsi, 8
        sub rdx, 8
        cmp rax, rcx
        je __wrap_memcmp
        bswap rax               # The first byte that differs decides.
        bswap rcx
        cmp rax, rcx
        sbb eax, eax
        or eax, 1
        ret

        .section .note.GNU-stack, "", @progbits
