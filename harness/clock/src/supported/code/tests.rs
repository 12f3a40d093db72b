//! Runs the hooks in the test process and compares them with the Rust implementation and the C library.

use std::arch::asm;
use std::ffi::c_void;
use std::num::NonZeroUsize;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, mmap_anonymous, mprotect};
use proptest::prelude::*;

use super::super::super::ClockFault;
use super::super::control::{Control, PAGE};
use super::super::memory;
use super::super::prologue::clock_gettime_trampoline;
use super::super::skew::Skew;
use super::super::vdso::Vdso;
use super::*;

const BEGAN: i64 = 1_700_000_000_000_000_000;
const FOREVER: i64 = i64::MAX;

/// The hooks and the control page, mapped into this process. The few mappings are leaked.
struct Installed {
    code: u64,
    control: Control,
}

/// How the hooks read the true time.
#[derive(Clone, Copy, Debug)]
enum Original {
    /// Through the relocated prologue of the vDSO function.
    Moved,
    /// Through a system call.
    SystemCall,
}

impl Installed {
    fn new(original: Original) -> Installed {
        // Two tests would choose the same free range.
        static MAPPING: Mutex<()> = Mutex::new(());
        let _alone = MAPPING.lock();
        let pid = i32::try_from(std::process::id()).expect("a pid");
        let map = memory::map(pid).expect("the memory map");
        let region = map.iter().find(|region| region.name == "[vdso]").expect("a vDSO");
        let image = memory::read(pid, region.start, (region.end - region.start) as usize).expect("readable");
        let (name, _) = CODE.hooks().next().expect("a function");
        let function = Vdso::read(&image).expect("a vDSO").function(name).expect("a function");
        let entry = region.start + function.offset as u64;
        let location = memory::gap_near(&map, region.start, 2 * PAGE as u64).expect("a free range");
        let writable = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        let file = memfd_create(c"test", MFdFlags::MFD_CLOEXEC).expect("shared memory").into();
        let control = Control::make(&file, entry).expect("a page");
        let (two, one) = (NonZeroUsize::new(2 * PAGE), NonZeroUsize::new(PAGE).expect("not 0"));
        // SAFETY: nothing else is mapped at these addresses, and they are never unmapped.
        unsafe {
            let at = NonZeroUsize::new(location as usize);
            let code =
                mmap_anonymous(at, two.expect("not 0"), writable, MapFlags::MAP_PRIVATE).expect("memory");
            let trampoline = |location| {
                let beginning = match original {
                    Original::Moved => &image[function.offset..],
                    Original::SystemCall => &[][..],
                };
                let trampoline = clock_gettime_trampoline(location, entry, beginning);
                let is_system_call = trampoline == clock_gettime_trampoline(location, entry, &[]);
                assert_eq!(is_system_call, matches!(original, Original::SystemCall));
                trampoline
            };
            let bytes = CODE.at(code.addr().get() as u64, trampoline);
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), code.as_ptr().cast(), bytes.len());
            mprotect(code, PAGE, ProtFlags::PROT_READ | ProtFlags::PROT_EXEC).expect("executable");
            let page = NonZeroUsize::new(code.addr().get() + PAGE);
            mmap(page, one, writable, MapFlags::MAP_SHARED | MapFlags::MAP_FIXED, &file, 0)
                .expect("the page");
            Installed { code: code.addr().get() as u64, control }
        }
    }

    fn function(&self, offset: usize) -> *const c_void {
        std::ptr::with_exposed_provenance((self.code + offset as u64) as usize)
    }

    /// Returns the faulty time that the hooks compute for `true_ns`.
    fn shown(&self, true_ns: i64) -> i64 {
        let shown;
        #[cfg(target_arch = "aarch64")]
        // SAFETY: the function follows the C calling convention.
        unsafe {
            asm!("blr x1", in("x1") self.function(CODE.shown), inlateout("x0") true_ns => shown, clobber_abi("C"));
        }
        #[cfg(target_arch = "x86_64")]
        // SAFETY: the function follows the C calling convention, except that its argument is in rax.
        unsafe {
            asm!("call rsi", in("rsi") self.function(CODE.shown), inlateout("rax") true_ns => shown, clobber_abi("C"));
        }
        shown
    }

    /// Calls the `clock_gettime` hook and returns nanoseconds.
    fn clock(&self, clock: libc::clockid_t) -> i64 {
        type Function = extern "C" fn(libc::clockid_t, *mut libc::timespec) -> i32;
        // SAFETY: a function with this signature was copied to this address.
        let function: Function = unsafe { std::mem::transmute(self.function(CODE.clock_gettime)) };
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        assert_eq!(function(clock, &raw mut time), 0);
        assert!((0..1_000_000_000).contains(&time.tv_nsec));
        time.tv_sec * 1_000_000_000 + time.tv_nsec
    }

    /// Calls the `gettimeofday` hook and returns nanoseconds and the time zone.
    fn time_of_day(&self) -> (i64, [i32; 2]) {
        type Function = extern "C" fn(*mut libc::timeval, *mut [i32; 2]) -> i32;
        // SAFETY: a function with this signature was copied to this address.
        let function: Function = unsafe { std::mem::transmute(self.function(CODE.gettimeofday)) };
        let (mut time, mut zone) = (libc::timeval { tv_sec: 0, tv_usec: 0 }, [i32::MIN; 2]);
        assert_eq!(function(std::ptr::null_mut(), std::ptr::null_mut()), 0);
        assert_eq!(function(&raw mut time, &raw mut zone), 0);
        assert!((0..1_000_000).contains(&time.tv_usec));
        (time.tv_sec * 1_000_000_000 + time.tv_usec * 1000, zone)
    }

    /// Calls the `time` hook and returns seconds.
    #[cfg(target_arch = "x86_64")]
    fn time(&self) -> i64 {
        type Function = extern "C" fn(*mut libc::time_t) -> libc::time_t;
        // SAFETY: a function with this signature was copied to this address.
        let function: Function = unsafe { std::mem::transmute(self.function(CODE.time)) };
        let mut time = 0;
        let answer = function(&raw mut time);
        assert_eq!(answer, time);
        assert!(function(std::ptr::null_mut()) >= time);
        answer
    }
}

/// Reads a clock through the C library, in nanoseconds.
fn true_clock(clock: libc::clockid_t) -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for writes.
    assert_eq!(unsafe { libc::clock_gettime(clock, &raw mut time) }, 0);
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

fn any_fault() -> impl Strategy<Value = ClockFault> {
    let distance = -3_000_000_000_000_i64..3_000_000_000_000;
    prop_oneof![
        distance.clone().prop_map(|offset_ms| ClockFault::Offset { offset_ms }),
        (distance.clone(), 1_u64..100_000).prop_map(|(by_ms, every_ms)| ClockFault::Jump { by_ms, every_ms }),
        (-1_000_000_i64..=100_000_000).prop_map(|ppm| ClockFault::Drift { ppm }),
        (distance, 1_u64..100_000)
            .prop_map(|(delta_ms, period_ms)| ClockFault::Strobe { delta_ms, period_ms }),
        Just(ClockFault::Freeze),
    ]
}

#[test]
fn assembly_matches_rust_implementation() {
    let installed = Installed::new(Original::SystemCall);
    let moments = prop_oneof![-1_000_000_000_i64..1_000_000_000, 0..1_000_000_000_000_000_i64];
    proptest!(|(fault in any_fault(), elapsed in moments)| {
        let skew = Skew::new(fault, BEGAN).expect("a valid fault");
        installed.control.set_skew(&skew, FOREVER);
        let now = BEGAN + elapsed;
        prop_assert_eq!(installed.shown(now), skew.shown_ns(now));
        prop_assert_eq!(installed.control.shown_ns(now), skew.shown_ns(now));
    });
    let hour = Skew::new(ClockFault::Offset { offset_ms: 3_600_000 }, BEGAN).expect("a valid fault");
    installed.control.set_skew(&hour, FOREVER);
    installed.control.heal();
    assert_eq!(installed.shown(BEGAN), BEGAN);
    installed.control.extend(BEGAN + 1);
    assert_ne!(installed.shown(BEGAN), BEGAN);
    assert_eq!(installed.shown(BEGAN + 1), BEGAN + 1, "the lease has expired");
}

#[test]
fn hooks_shift_only_wall_clocks() {
    const HOUR: i64 = 3_600_000_000_000;
    for original in [Original::Moved, Original::SystemCall] {
        let installed = Installed::new(original);
        for offset in [0, HOUR, -HOUR] {
            let fault = ClockFault::Offset { offset_ms: offset / 1_000_000 };
            let skew = Skew::new(fault, BEGAN).expect("a valid fault");
            installed.control.set_skew(&skew, FOREVER);
            for clock in [libc::CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE, libc::CLOCK_TAI] {
                let (before, shown, after) = (true_clock(clock), installed.clock(clock), true_clock(clock));
                assert!((before..=after).contains(&(shown - offset)), "{original:?}: clock {clock}");
            }
            for clock in [
                libc::CLOCK_MONOTONIC,
                libc::CLOCK_BOOTTIME,
                libc::CLOCK_MONOTONIC_RAW,
                libc::CLOCK_MONOTONIC_COARSE,
            ] {
                let (before, shown, after) = (true_clock(clock), installed.clock(clock), true_clock(clock));
                assert!((before..=after).contains(&shown), "{original:?}: clock {clock}");
            }
            let before = true_clock(libc::CLOCK_REALTIME);
            let (shown, zone) = installed.time_of_day();
            let after = true_clock(libc::CLOCK_REALTIME);
            assert!((before - 1000..=after).contains(&(shown - offset)), "{original:?}");
            assert_ne!(zone, [i32::MIN; 2], "the time zone is filled in");
            #[cfg(target_arch = "x86_64")]
            {
                // `time` uses the coarse clock, which advances only on kernel ticks.
                const LONGEST_TICK: i64 = 10_000_000;
                let shown = installed.time();
                let after = true_clock(libc::CLOCK_REALTIME);
                let seconds = |ns: i64| (ns + offset) / 1_000_000_000;
                assert!((seconds(before - LONGEST_TICK)..=seconds(after)).contains(&shown), "{original:?}");
            }
        }
    }
}

/// The kernel protects the vDSO like this if it was built with `CONFIG_ARM64_BTI_KERNEL`.
#[test]
#[cfg(target_arch = "aarch64")]
fn diverted_function_works_with_branch_protection() {
    use super::super::prologue::diversion;
    const PROT_BTI: i32 = 0x10;
    const HOOK: usize = 64;
    // Both return 7: `bti c; mov w0, 7; ret` and `paciasp; mov w0, 7; autiasp; ret`.
    let functions: [&[u32]; 2] =
        [&[0xd503_245f, 0x5280_00e0, 0xd65f_03c0], &[0xd503_233f, 0x5280_00e0, 0xd503_23bf, 0xd65f_03c0]];
    for function in functions {
        let function: Vec<u8> = function.iter().flat_map(|word| word.to_le_bytes()).collect();
        let size = NonZeroUsize::new(PAGE).expect("not 0");
        let writable = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        let executable = libc::PROT_READ | libc::PROT_EXEC;
        // SAFETY: the page belongs to this test, and it receives a function with this signature.
        let diverted: extern "C" fn() -> i32 = unsafe {
            let page = mmap_anonymous(None, size, writable, MapFlags::MAP_PRIVATE).expect("memory");
            let entry = page.addr().get() as u64;
            let hook = entry + HOOK as u64;
            let jump = diversion(entry, &function, hook).expect("near enough");
            let trampoline = clock_gettime_trampoline(hook, entry, &function);
            for (offset, code) in [(0, &function), (0, &jump), (HOOK, &trampoline)] {
                page.cast::<u8>().add(offset).as_ptr().copy_from_nonoverlapping(code.as_ptr(), code.len());
            }
            // A processor without BTI refuses the flag.
            if libc::mprotect(page.as_ptr(), PAGE, executable | PROT_BTI) != 0 {
                assert_eq!(libc::mprotect(page.as_ptr(), PAGE, executable), 0);
            }
            std::mem::transmute(page)
        };
        assert_eq!(diverted(), 7);
    }
}

#[test]
fn concurrent_reads_never_see_a_torn_update() {
    let installed = Installed::new(Original::SystemCall);
    // The two faults differ enough that any mix of their fields is detected.
    let faults =
        [ClockFault::Offset { offset_ms: 1_000_000 }, ClockFault::Strobe { delta_ms: -77, period_ms: 3 }];
    let skews = faults.map(|fault| Skew::new(fault, BEGAN).expect("a valid fault"));
    let now = BEGAN + 4_000_000;
    let expected = skews.map(|skew| skew.shown_ns(now));
    installed.control.set_skew(&skews[0], FOREVER);
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for n in 0..200_000 {
                installed.control.set_skew(&skews[n % 2], FOREVER);
            }
            done.store(true, Relaxed);
        });
        while !done.load(Relaxed) {
            let shown = installed.shown(now);
            assert!(expected.contains(&shown), "{shown}");
        }
    });
}
