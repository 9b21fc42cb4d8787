package resource

import (
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Limits on node offers and service requests. The list is stored with each node and each task.
const (
	maxKinds  = 64
	maxNames  = 1024
	maxAmount = 1_000_000_000_000
)

var (
	kindForm = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._/-]{0,63}$`)
	nameForm = lazyregexp.New(`^[A-Za-z0-9/][A-Za-z0-9._:/@+-]{0,127}$`)
)

const (
	kindRule = "1 to 64 letters, digits and . _ / -, starting with a letter or digit"
	nameRule = "1 to 128 letters, digits and . _ : / @ + -, starting with a letter, a digit or /"
)

// Parse parses a service's request, KIND=AMOUNT. An error is errdefs.ErrInvalidArgument.
func Parse(s string) (*clusterpb.GenericResource, error) {
	kind, value, ok := split(s)
	if !ok {
		return nil, errtext.Invalidf("generic resource %q: use KIND=AMOUNT, such as gpu=2", s)
	}
	amount, err := strconv.ParseInt(value, 10, 64)
	if err != nil {
		return nil, errtext.Invalidf("generic resource %q: use an amount, such as %s=1: a service cannot request a resource by name",
			s, kind)
	}
	r := &clusterpb.GenericResource{Kind: kind, Amount: amount}
	return r, CheckReserved([]*clusterpb.GenericResource{r})
}

// ParseOffer parses a node's offer. Each kind is given as KIND=AMOUNT, or as one KIND=NAME per
// instance. An error is errdefs.ErrInvalidArgument.
func ParseOffer(list []string) (offer []*clusterpb.GenericResource, err error) {
	for _, s := range list {
		kind, value, ok := split(s)
		if !ok {
			return nil, errtext.Invalidf("generic resource %q: use KIND=AMOUNT, or KIND=NAME for each instance", s)
		}
		amount, notAmount := strconv.ParseInt(value, 10, 64)
		r := find(offer, kind)
		switch {
		case r == nil && notAmount == nil:
			offer = append(offer, &clusterpb.GenericResource{Kind: kind, Amount: amount})
		case r == nil:
			offer = append(offer, &clusterpb.GenericResource{Kind: kind, Names: []string{value}})
		case notAmount == nil || len(r.GetNames()) == 0:
			return nil, errtext.Invalidf("generic resource %q: %s is already defined: use a single amount, or a non-numeric name for each resource", s, kind)
		default:
			r.Names = append(r.Names, value)
		}
	}
	return offer, CheckOffer(offer)
}

// split splits KIND=VALUE and trims spaces around both.
func split(s string) (kind, value string, ok bool) {
	kind, value, ok = strings.Cut(s, "=")
	kind, value = strings.TrimSpace(kind), strings.TrimSpace(value)
	return kind, value, ok && kind != "" && value != ""
}

// CheckReserved validates a task's reservations.
func CheckReserved(list []*clusterpb.GenericResource) error {
	for _, r := range list {
		if len(r.GetNames()) > 0 {
			return errtext.Invalidf("generic resource %s: use an amount: a service cannot request a resource by name", Format(r))
		}
	}
	return check(list)
}

// CheckOffer validates a node's offer.
func CheckOffer(list []*clusterpb.GenericResource) error {
	for _, r := range list {
		if len(r.GetNames()) > maxNames {
			return errtext.Invalidf("generic resource %s has %d names: at most %d", r.GetKind(), len(r.GetNames()), maxNames)
		}
		for i, name := range r.GetNames() {
			if !nameForm.MatchString(name) {
				return errtext.Invalidf("generic resource %s=%q: use %s for its name", r.GetKind(), name, nameRule)
			}
			if slices.Contains(r.GetNames()[:i], name) {
				return errtext.Invalidf("generic resource %s=%s is given twice", r.GetKind(), name)
			}
		}
	}
	return check(list)
}

func check(list []*clusterpb.GenericResource) error {
	if len(list) > maxKinds {
		return errtext.Invalidf("%d kinds of generic resources: at most %d", len(list), maxKinds)
	}
	seen := make(map[string]string)
	for _, r := range list {
		if !kindForm.MatchString(r.GetKind()) {
			return errtext.Invalidf("generic resource %q: use %s for its kind", r.GetKind(), kindRule)
		}
		if kind := r.GetKind(); kind == "cpu" || kind == "memory" {
			return errtext.Invalidf("generic resource %s: this resource is built in; use --reserve-%s", kind, kind)
		}
		// The environment variable is upper case, so kinds must differ in more than case.
		if other, twice := seen[variable(r.GetKind())]; twice {
			return errtext.Invalidf("generic resources %s and %s: specify each kind only once, in one spelling", other, r.GetKind())
		}
		seen[variable(r.GetKind())] = r.GetKind()
		if len(r.GetNames()) > 0 && r.GetAmount() == 0 {
			continue
		}
		if len(r.GetNames()) > 0 || r.GetAmount() < 1 || r.GetAmount() > maxAmount {
			return errtext.Invalidf("generic resource %s=%d: use a number from 1 to %d", r.GetKind(), r.GetAmount(), int64(maxAmount))
		}
	}
	return nil
}

// Put returns the list with r added, replacing any entry of the same kind.
func Put(list []*clusterpb.GenericResource, r *clusterpb.GenericResource) []*clusterpb.GenericResource {
	if i := slices.IndexFunc(list, isOf(r.GetKind())); i >= 0 {
		list = slices.Clone(list)
		list[i] = r
		return list
	}
	return append(list, r)
}

// Remove returns the list without the given kind, and reports whether the kind was present.
func Remove(list []*clusterpb.GenericResource, kind string) (rest []*clusterpb.GenericResource, was bool) {
	rest = slices.DeleteFunc(slices.Clone(list), isOf(kind))
	return rest, len(rest) < len(list)
}

func isOf(kind string) func(*clusterpb.GenericResource) bool {
	return func(r *clusterpb.GenericResource) bool { return r.GetKind() == kind }
}

func find(list []*clusterpb.GenericResource, kind string) *clusterpb.GenericResource {
	if i := slices.IndexFunc(list, isOf(kind)); i >= 0 {
		return list[i]
	}
	return nil
}

// Format formats a resource as gpu=2 or gpu=UUID1,UUID2.
func Format(r *clusterpb.GenericResource) string { return r.GetKind() + "=" + value(r) }

func value(r *clusterpb.GenericResource) string {
	if len(r.GetNames()) > 0 {
		return strings.Join(r.GetNames(), ",")
	}
	return strconv.FormatInt(r.GetAmount(), 10)
}

// variable returns the name of the environment variable for a kind.
func variable(kind string) string { return "DOCKER_RESOURCE_" + strings.ToUpper(kind) }

// Env returns the environment variables that describe a task's allocation, as in Docker.
func Env(has []*clusterpb.GenericResource) (env []string) {
	for _, r := range has {
		env = append(env, variable(r.GetKind())+"="+value(r))
	}
	return env
}
