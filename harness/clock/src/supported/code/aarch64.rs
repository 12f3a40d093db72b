//! The hooks for arm64.
//!
//! They leave x18 and x28 alone. Go calls the vDSO directly, and its signal handler expects the current
//! goroutine in x28 whenever a thread is outside the vDSO.

use std::arch::global_asm;

use super::super::control::{Layout, PAGE};

/// The vDSO's wall clock functions, in the order of their hooks in the table. The C library builds `time`
/// on `clock_gettime`.
pub const FUNCTIONS: &[&str] = &["__kernel_clock_gettime", "__kernel_gettimeofday"];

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
    .asciz "stormglass-clock"       // the signature, and the name of the shared memory
    .balign 8
    .long .Lclock_gettime - .Lclock_code
    .long .Lclock_gettimeofday - .Lclock_code
    .long 0                         // no hook for `time`
    .long .Lclock_shown - .Lclock_code
    .long .Lclock_observe - .Lclock_code
    .long .Lclock_observed - .Lclock_code
    .long .Lclock_original - .Lclock_code

// int clock_gettime(clockid_t w0, struct timespec *x1)
    .balign 16
.Lclock_gettime:
    cbz w0, 2f                      // CLOCK_REALTIME
    cmp w0, 5                       // CLOCK_REALTIME_COARSE
    b.eq 2f
    cmp w0, 11                      // CLOCK_TAI
    b.ne .Lclock_original           // all other clocks are unchanged
2:  stp x29, x30, [sp, -48]!
    mov x29, sp
    stp x0, x1, [sp, 16]
    bl .Lclock_original
    cbnz w0, 4f
    ldp x2, x1, [sp, 16]
    cmp w2, 11
    b.eq 3f
    bl .Lclock_join
    bl .Lclock_shown
    b 5f
3:  add x1, sp, 32                  // TAI gets the current offset of the wall clock, and w0 is 0
    bl .Lclock_original
    add x1, sp, 32
    bl .Lclock_join
    mov x2, x0
    bl .Lclock_shown
    sub x2, x0, x2
    ldr x1, [sp, 24]
    bl .Lclock_join
    add x0, x0, x2
5:  bl .Lclock_split
    stp x0, x2, [x1]
    mov x0, 0
4:  ldp x29, x30, [sp], 48
    ret

// int gettimeofday(struct timeval *x0, struct timezone *x1)
    .balign 16
.Lclock_gettimeofday:
    stp x29, x30, [sp, -48]!
    mov x29, sp
    str x0, [sp, 16]
    cbz x1, 2f
    mov x0, 0                       // only the kernel knows the time zone
    mov x8, {gettimeofday}
    svc 0
    cbnz w0, 4f
2:  ldr x1, [sp, 16]
    cbz x1, 3f
    mov w0, 0
    add x1, sp, 32
    bl .Lclock_original
    add x1, sp, 32
    bl .Lclock_join
    bl .Lclock_shown
    bl .Lclock_split
    mov x9, 1000
    udiv x2, x2, x9
    ldr x1, [sp, 16]
    stp x0, x2, [x1]
3:  mov x0, 0
4:  ldp x29, x30, [sp], 48
    ret

// Maps the true time in x0 to the faulty time, like `Skew::shown_ns`. Preserves x1 and x2.
    .balign 16
.Lclock_shown:
    adr x9, .Lclock_code
    add x9, x9, {page}
    add x10, x9, {until}
    ldar x10, [x10]
    cmp x0, x10
    b.ge 3f
    add x8, x9, {sequence}
2:  ldar x10, [x8]
    and x11, x10, 1
    add x11, x9, x11, lsl 6
    ldp x12, x13, [x11, {skews}]        // since_ns, rate
    ldp x14, x15, [x11, {skews} + 16]   // periods_per_ns, steps_mask
    ldp x16, x17, [x11, {skews} + 32]   // max_steps, step_ns
    dmb ishld                       // the processor must not read the sequence before the skew
    ldr x11, [x8]
    cmp x10, x11
    b.ne 2b
    subs x12, x0, x12
    csel x12, xzr, x12, mi
    mul x10, x12, x13
    smulh x11, x12, x13
    extr x10, x11, x10, 32
    add x0, x0, x10
    umulh x14, x12, x14
    add x14, x14, 1
    and x14, x14, x15
    cmp x14, x16
    csel x14, x16, x14, hi
    madd x0, x14, x17, x0
    bic x0, x0, x0, asr 63          // clamp at 0
3:  ret

// Returns the timespec at x1 as nanoseconds in x0. Preserves x1 and x2.
.Lclock_join:
    ldp x0, x10, [x1]
    ldr w9, .Lclock_billion
    madd x0, x0, x9, x10
    ret

// Splits the nanoseconds in x0 into seconds (x0) and nanoseconds (x2). Preserves x1.
.Lclock_split:
    ldr w9, .Lclock_billion
    mov x2, x0
    udiv x0, x2, x9
    msub x2, x0, x9, x2
    ret
.Lclock_billion:
    .long 1000000000

// Reads both clocks as the process does, each between two readings of the original, and ends with a
// system call, at which the tracer stops it. Never returns.
    .balign 16
.Lclock_observe:
    sub sp, sp, 16                  // the vDSO reads the word at sp, to order its read of the counter
    adr x19, .Lclock_code
    add x19, x19, {page}
    add x20, x19, {seen}
    mov w21, 0                      // CLOCK_REALTIME, then CLOCK_MONOTONIC
2:  mov w0, w21
    mov x1, x20
    bl .Lclock_original
    mov w0, w21
    add x1, x20, 16
    ldr x9, [x19, {entry}]
    blr x9
    mov w0, w21
    add x1, x20, 32
    bl .Lclock_original
    add x20, x20, 48
    add w21, w21, 1
    cmp w21, 2
    b.lo 2b
3:  mov x8, {clock_gettime}         // clock_gettime(CLOCK_REALTIME, NULL): fails, and is allowed anywhere
    mov x0, 0
    mov x1, 0
    svc 0
.Lclock_observed:
    b 3b

// The original clock_gettime: see `prologue`.
    .balign 16
.Lclock_original:
    .fill 16, 4, 0xd4200000         // brk 0
stormglass_clock_code_end:
    .popsection
    "#,
    page = const PAGE,
    until = const Layout::UNTIL,
    sequence = const Layout::SEQUENCE,
    skews = const Layout::SKEWS,
    seen = const Layout::SEEN,
    entry = const Layout::ENTRY,
    gettimeofday = const libc::SYS_gettimeofday,
    clock_gettime = const libc::SYS_clock_gettime,
);
