package hostfw

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

// maxAge limits the reuse of a snapshot. The kernel changes the generation before it has completed a transaction, so a
// snapshot may be older than its generation.
const maxAge = time.Minute

// Reader polls the firewalls of one network namespace, which must be that of the calling thread. It lists nftables only
// after a transaction. iptables-legacy has no generation, and is read each time. The zero value is ready to use.
type Reader struct {
	mu        sync.Mutex
	snapshots map[string]snapshot // by hooks
}

// snapshot is the nftables part of a Ruleset.
type snapshot struct {
	chains     []Chain
	digest     []byte
	generation uint32
	taken      time.Time
}

// Read lists the third-party chains at the given hooks, omitting chains that have neither a rule nor a drop
// policy.
func (r *Reader) Read(hooks ...Hook) (rules Ruleset, err error) {
	digest := sha256.New()
	modern, err := r.current(hooks)
	legacy, legacyErr := readLegacy(hooks, digest)
	rules.Chains = slices.Concat(modern.chains, legacy)
	for i, c := range rules.Chains {
		rules.Chains[i].savedIn = c.findSavedRules()
	}
	fmt.Fprintf(digest, "%x %#v", modern.digest, rules.Chains)
	digest.Sum(rules.Digest[:0])
	return rules, errors.Join(err, legacyErr)
}

func (r *Reader) current(hooks []Hook) (snapshot, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	generation, err := ruleset.Generation()
	if err != nil {
		return snapshot{}, err
	}
	key := fmt.Sprint(hooks)
	if s := r.snapshots[key]; s.generation == generation && time.Since(s.taken) < maxAge {
		return s, nil
	}
	digest := sha256.New()
	chains, err := readNftables(hooks, digest)
	if err != nil {
		return snapshot{}, err
	}
	if r.snapshots == nil {
		r.snapshots = make(map[string]snapshot)
	}
	r.snapshots[key] = snapshot{chains, digest.Sum(nil), generation, time.Now()}
	return r.snapshots[key], nil
}

// Filters reports whether the network namespace at a path has third-party filter rules for its own traffic.
func Filters(netns string) bool {
	var rules Ruleset
	_ = namespace.In(netns, func() (err error) { // it fails if the container has just stopped
		rules, err = new(Reader).Read(Prerouting, Input, unix.NF_INET_LOCAL_OUT)
		return err
	})
	return slices.ContainsFunc(rules.Chains, func(c Chain) bool { return !c.IsNAT })
}
