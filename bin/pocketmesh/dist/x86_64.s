# Copies and fills long blocks with the processor's string instructions. Zig's C library moves 16
# bytes at a time, which took a fifth of a transfer's processor time. It keeps the short blocks,
# for which these instructions start too slowly. `build` links with `--wrap` for both functions.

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

        .section .note.GNU-stack, "", @progbits
