package edit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Spec is short for the service spec that all edits change.
type Spec = clusterpb.ServiceSpec

// Edits holds the spec changes from the flags of one command line. The changes are applied in three phases.
// Removals come first. Next come the prerequisites of other edits, such as env files. The remaining flags follow in
// the order given. "--env-rm A --env-add A=1" therefore has the same effect in any order.
type Edits struct {
	fs     *pflag.FlagSet
	update bool // true for "service update", false for "service create"
	lookup flags.Lookup
	group  string // help heading for the flags being defined

	remove, first, set []func(*Spec)
	leaving            []*clusterpb.AttachmentSpec
	// missing has an error for each item that the last Apply was supposed to remove but did not find, and for each
	// removal that has to be explicit.
	missing  []error
	warnings []string
}

// ForCreate defines the flags of "service create" on fs.
func ForCreate(fs *pflag.FlagSet, lookup flags.Lookup) *Edits {
	return newEdits(fs, lookup, false)
}

// ForUpdate defines the flags of "service update" on fs. They are mostly the same as for ForCreate, but each list has
// an -add and an -rm flag. ForUpdate also adds --image, --args and the flags that remove a check or hook, and omits
// --mode.
func ForUpdate(fs *pflag.FlagSet, lookup flags.Lookup) *Edits {
	return newEdits(fs, lookup, true)
}

func newEdits(fs *pflag.FlagSet, lookup flags.Lookup, update bool) *Edits {
	fs.SortFlags = false // help shows the groups in this order
	e := &Edits{fs: fs, lookup: lookup, update: update}
	for _, g := range []struct { // rarely needed groups come last
		heading string
		define  func()
	}{
		{"", e.service},
		{"", e.dependencies},
		{"container", e.process},
		{"container", e.environment},
		{"container", e.files},
		{"container", e.mounts},
		{"network", e.network},
		{"network", e.routes},
		{"resource", e.resources},
		{"log", e.logs},
		{"health check", e.health},
		{"readiness check", e.readiness},
		{"startup check", e.startup},
		{"hook", e.hooks},
		{"pod", e.auxContainers},
		{"placement", e.placement},
		{"job", e.jobs},
		{"restart", e.restart},
		{"update", e.updates},
		{"rollback", e.rollbacks},
		{"security", e.security},
		{"kernel", e.kernel},
	} {
		e.group = g.heading
		g.define()
	}
	return e
}

// Any reports whether any flag that edits the spec was given.
func (e *Edits) Any() bool { return len(e.remove)+len(e.first)+len(e.set) > 0 }

// Apply edits s.
func (e *Edits) Apply(s *Spec) {
	unset := unsetParts(s)
	e.missing, e.warnings = nil, nil
	for _, edit := range slices.Concat(e.remove, e.first, e.set) {
		edit(s)
	}
	unset.restore(s)
}

// Missing returns an error if the last Apply did not find an item to remove. As in Docker, only a few lists report
// a missing item. The other lists ignore it. Missing also fails if a route would implicitly lose its authentication.
func (e *Edits) Missing() error {
	return cmp.Or(e.missing...)
}

// Warnings describes the settings that the last Apply removed although no flag names them.
func (e *Edits) Warnings() []string { return e.warnings }

// Check finds flags that cannot be used together.
func (e *Edits) Check() error {
	if f := e.fs.Lookup("mode"); f != nil {
		is := f.Value.String()
		if is == "" && e.fs.Changed("schedule") {
			is = "replicated-job"
		}
		switch {
		case strings.HasPrefix(is, "global") && e.fs.Changed("replicas"):
			return errtext.Invalidf("--mode %s and --replicas cannot be used together: there is one task on each node", is)
		case is != "replicated-job" && e.fs.Changed("max-concurrent"):
			return errtext.Invalidf("--max-concurrent can only be used with --mode replicated-job")
		}
	}
	return cmp.Or(
		checkFlags(e.fs, "health", "no-healthcheck"), checkFlags(e.fs, "readiness", "no-readiness-check"), checkFlags(e.fs, "startup", "no-startup-check"),
		checkNotRemoved(e.fs, "post-start", "no-post-start"), checkNotRemoved(e.fs, "pre-stop", "no-pre-stop"),
	)
}

// scalarFlag defines a flag with a single value.
func scalarFlag[T any](e *Edits, name, short, usage string, kind flags.Kind[T], set func(*Spec, T)) *pflag.Flag {
	return e.grouped(flags.Var(e.fs, name, short, usage, kind, func(t T) {
		e.set = append(e.set, func(s *Spec) { set(s, t) })
	}))
}

// grouped puts a flag under the current help heading.
func (e *Edits) grouped(f *pflag.Flag) *pflag.Flag {
	flags.Group(f, e.group)
	return f
}

// setDefault sets the default that help shows for "service create". In an update, an omitted flag
// changes nothing.
func (e *Edits) setDefault(f *pflag.Flag, text string) {
	if !e.update {
		flags.Default(f, text)
	}
}

// toggle defines a flag that is on or off.
func (e *Edits) toggle(name, short, usage string, set func(*Spec, bool)) {
	e.grouped(flags.Switch(e.fs, name, short, usage, func(b bool) {
		e.set = append(e.set, func(s *Spec) { set(s, b) })
	}))
}

// removalFlag defines a flag of "service update" that unsets a part of the spec.
func removalFlag[T any](e *Edits, name, usage string, field func(*Spec) **T) {
	if !e.update {
		return
	}
	e.toggle(name, "", usage, func(s *Spec, on bool) {
		if on {
			*field(s) = nil
		}
	})
}

// checkNotRemoved rejects a flag whose setting is removed by the flag named "off".
func checkNotRemoved(fs *pflag.FlagSet, name, off string) error {
	if fs.Changed(name) && fs.Changed(off) && fs.Lookup(off).Value.String() != "false" {
		return errtext.Invalidf("--%s and --%s cannot be used together", off, name)
	}
	return nil
}

// list holds the names and help texts of a list's flags: NAME for create, NAME-add and NAME-rm for update. Only
// "service create" has the shorthand, as in Docker.
type list struct {
	name, short     string
	create, add, rm string
}

// listFlag defines the flags of a list.
func listFlag[T any](e *Edits, l list, kind flags.Kind[T], add func(*Spec, T), remove func(*Spec, string)) {
	listFlagWithKey(e, l, kind, add, flags.Name, remove)
}

// listFlagWithKey is like listFlag, but -rm takes another kind of value.
func listFlagWithKey[T, K any](e *Edits, l list, kind flags.Kind[T], add func(*Spec, T), key flags.Kind[K], remove func(*Spec, K)) {
	if !e.update {
		flags.Repeatable(scalarFlag(e, l.name, l.short, l.create, kind, add))
		return
	}
	flags.Repeatable(scalarFlag(e, l.name+"-add", "", l.add, kind, add))
	flags.Repeatable(e.grouped(flags.Var(e.fs, l.name+"-rm", "", l.rm, key, func(k K) {
		e.remove = append(e.remove, func(s *Spec) { remove(s, k) })
	})))
}
