//! The hooks for x86-64.

use std::arch::global_asm;

use super::super::control::{Layout, PAGE};

/// The vDSO's wall clock functions, in the order of their hooks in the table.
pub const FUNCTIONS: &[&str] = &["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];

global_asm!(
    r#"
    .pushsection .rodata
    .balign 64
    .hidden stormglass_clock_code
    .globl stormglass_clock_code
    .hidden stormglass_clock_code_end
    .globl stormglass_clock_code_end

stormglass_clock_code:
.Lclock_code:
    .asciz "stormglass-clock"       # the signature, and the name of the shared memory
    .balign 8
    .long .Lclock_gettime - .Lclock_code
    .long .Lclock_gettimeofday - .Lclock_code
    .long .Lclock_time - .Lclock_code
    .long .Lclock_shown - .Lclock_code
    .long .Lclock_observe - .Lclock_code
    .long .Lclock_observed - .Lclock_code
    .long .Lclock_original - .Lclock_code

    .set .Lclock_control, .Lclock_code + {page}

# int clock_gettime(clockid_t edi, struct timespec *rsi)
    .balign 16
.Lclock_gettime:
    test edi, edi                   # CLOCK_REALTIME
    je 2f
    cmp edi, 5                      # CLOCK_REALTIME_COARSE
    je 2f
    cmp edi, 11                     # CLOCK_TAI
    je 3f
    jmp .Lclock_original            # all other clocks are unchanged
2:  push rsi
    call .Lclock_original
    pop rsi
    test eax, eax
    jnz 4f
    imul rax, qword ptr [rsi], 1000000000
    add rax, qword ptr [rsi + 8]
    call .Lclock_shown
    jmp 5f
3:  push rsi                        # TAI gets the current offset of the wall clock
    call .Lclock_original
    pop rsi
    test eax, eax
    jnz 4f
    push rsi
    sub rsp, 16
    xor edi, edi
    mov rsi, rsp
    call .Lclock_original
    imul rax, qword ptr [rsp], 1000000000
    add rax, qword ptr [rsp + 8]
    mov qword ptr [rsp], rax
    call .Lclock_shown
    sub rax, qword ptr [rsp]
    add rsp, 16
    pop rsi
    imul rdx, qword ptr [rsi], 1000000000
    add rax, rdx
    add rax, qword ptr [rsi + 8]
5:  call .Lclock_split
    mov qword ptr [rsi], rax
    mov qword ptr [rsi + 8], rdx
    xor eax, eax
4:  ret

# int gettimeofday(struct timeval *rdi, struct timezone *rsi)
    .balign 16
.Lclock_gettimeofday:
    test rsi, rsi
    jnz 3f
2:  test rdi, rdi
    jz 5f
    push rdi
    sub rsp, 16
    xor edi, edi
    mov rsi, rsp
    call .Lclock_original
    imul rax, qword ptr [rsp], 1000000000
    add rax, qword ptr [rsp + 8]
    call .Lclock_shown
    add rsp, 16
    pop rdi
    call .Lclock_split
    mov qword ptr [rdi], rax
    imul rdx, rdx, 0x10624dd3       # divide by 1000, exact below 2^32
    shr rdx, 38
    mov qword ptr [rdi + 8], rdx
5:  xor eax, eax
    ret
3:  push rdi                        # only the kernel knows the time zone
    xor edi, edi
    mov eax, 96
    syscall
    pop rdi
    test eax, eax
    jz 2b
    ret

# time_t time(time_t *rdi)
    .balign 16
.Lclock_time:
    push rdi
    sub rsp, 16
    mov edi, 5
    mov rsi, rsp
    call .Lclock_original
    imul rax, qword ptr [rsp], 1000000000
    add rax, qword ptr [rsp + 8]
    call .Lclock_shown
    add rsp, 16
    pop rdi
    call .Lclock_split
    test rdi, rdi
    jz 2f
    mov qword ptr [rdi], rax
2:  ret

# Maps the true time in rax to the faulty time, like `Skew::shown_ns`. Preserves rsi.
    .balign 16
.Lclock_shown:
    lea r8, [rip + .Lclock_control]
    cmp rax, qword ptr [r8 + {until}]
    jge 3f
    mov r11, rax
2:  mov r9, qword ptr [r8 + {sequence}]
    mov r10d, r9d
    and r10d, 1
    shl r10d, 6
    lea r10, [r8 + r10 + {skews}]
    mov rax, r11
    xor ecx, ecx
    sub rax, qword ptr [r10]        # since_ns
    cmovs rax, rcx
    mov rcx, rax
    imul qword ptr [r10 + 8]        # rate
    shrd rax, rdx, 32
    lea rdi, [r11 + rax]
    mov rax, rcx
    mul qword ptr [r10 + 16]        # periods_per_ns
    inc rdx
    and rdx, qword ptr [r10 + 24]   # steps_mask
    cmp rdx, qword ptr [r10 + 32]   # max_steps
    cmova rdx, qword ptr [r10 + 32]
    imul rdx, qword ptr [r10 + 40]  # step_ns
    xor ecx, ecx
    lea rax, [rdi + rdx]
    test rax, rax
    cmovs rax, rcx
    cmp r9, qword ptr [r8 + {sequence}]
    jne 2b
3:  ret

# Splits the nanoseconds in rax into seconds (rax) and nanoseconds (rdx). It multiplies, since a
# division costs more than all the rest. Clobbers rcx.
    .balign 16
.Lclock_split:
    mov rcx, rax
    shr rax, 9
    movabs rdx, 0x44b82fa09b5a53
    mul rdx
    shr rdx, 11
    mov rax, rdx
    imul rdx, rdx, 1000000000
    sub rcx, rdx
    mov rdx, rcx
    ret

# Reads both clocks as the process does, each between two readings of the original, and ends with a
# system call, at which the tracer stops it. Never returns.
    .balign 16
.Lclock_observe:
    lea rbx, [rip + .Lclock_control]
    lea r12, [rbx + {seen}]
    xor r13d, r13d                  # CLOCK_REALTIME, then CLOCK_MONOTONIC
2:  mov edi, r13d
    mov rsi, r12
    call .Lclock_original
    mov edi, r13d
    lea rsi, [r12 + 16]
    call qword ptr [rbx + {entry}]
    mov edi, r13d
    lea rsi, [r12 + 32]
    call .Lclock_original
    add r12, 48
    inc r13d
    cmp r13d, 2
    jb 2b
3:  mov eax, 228                    # clock_gettime(CLOCK_REALTIME, NULL): fails, and is allowed anywhere
    xor edi, edi
    xor esi, esi
    syscall
.Lclock_observed:
    jmp 3b

# The original clock_gettime: see `prologue`.
    .balign 16
.Lclock_original:
    .fill 64, 1, 0xcc
.Lclock_code_end:
stormglass_clock_code_end:
    .popsection
    "#,
    page = const PAGE,
    until = const Layout::UNTIL,
    sequence = const Layout::SEQUENCE,
    skews = const Layout::SKEWS,
    seen = const Layout::SEEN,
    entry = const Layout::ENTRY,
);
