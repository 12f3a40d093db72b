package stormglass

import "strconv"

// An Option changes how a target is deployed.
type Option struct{ args []string }

// Workload runs a workload in the background, by name or from a file. See [Storm.Verdict].
func Workload(name string) Option { return Args("--workload=" + name) }

// Nodes sets the number of nodes. A built-in target has one by default.
func Nodes(count int) Option { return Args("--nodes=" + strconv.Itoa(count)) }

// Faults announces the faults that need preparation or consent, separated by commas. It injects nothing.
func Faults(list string) Option { return Args("--faults=" + list) }

// Opt sets an option of the target or the workload.
func Opt(name, value string) Option { return Args("--opt=" + name + "=" + value) }

// Out sets the directory in which runs are stored. The default is `runs` in the package's directory.
func Out(dir string) Option { return Args("--out=" + dir) }

// Keep stores the run even if nothing fails.
func Keep() Option { return Args("--keep") }

// Strict makes warnings about faults fail the test.
func Strict() Option { return Args("--strict") }

// NotStrict lets a test pass although nothing could notice its fault, as when it proves that a cache answers.
func NotStrict() Option { return Args("--strict=false") }

// LogIgnore allows the errors that contain one of these texts, if the server only logs them and survives.
func LogIgnore(texts ...string) Option {
	var args []string
	for _, text := range texts {
		args = append(args, "--log-ignore="+text)
	}
	return Args(args...)
}

// Args adds other arguments of `stormglass run`.
func Args(args ...string) Option { return Option{args} }

func arguments(target string, options []Option) []string {
	args := []string{"drive", target}
	for _, option := range options {
		args = append(args, option.args...)
	}
	return args
}
