package call

import (
	"strings"

	callpb "github.com/muster/muster/proto/call/v1"
)

// Callers is a set of kinds of principals.
type Callers uint8

// Kinds of principals.
const (
	// Anonymous callers presented no certificate.
	Anonymous Callers = 1 << iota
	// Worker and Manager callers authenticated as a cluster node with that role.
	Worker
	Manager
	// Local callers came through the unix socket of a node's daemon, which only
	// root can open.
	Local
	// Reader is a worker that has been granted read access ([GrantsRead]). It is used only in rules. The
	// principal of such a caller has the kind Worker.
	Reader
	// Person callers presented a user's credential. A rule does not list Person among its callers. It
	// specifies a [Rule.Permission] instead.
	Person
)

// Common sets.
const (
	AnyNode = Worker | Manager
	Anyone  = Anonymous | AnyNode | Local
)

// kinds maps each kind of caller to its proto enum value and display name.
var kinds = []struct { //nolint:gochecknoglobals // read-only table
	set  Callers
	word callpb.Caller
	name string
}{
	{Anonymous, callpb.Caller_CALLER_ANONYMOUS, "nodes without a certificate"},
	{Worker, callpb.Caller_CALLER_WORKER, "workers"},
	{Manager, callpb.Caller_CALLER_MANAGER, "managers"},
	{Local, callpb.Caller_CALLER_LOCAL, "the local socket"},
	{Reader, callpb.Caller_CALLER_READER, "workers with read access"},
	{Person, callpb.Caller_CALLER_PERSON, "users"},
}

// callersFromProto returns the set for one proto enum value. It is empty for values from a newer version.
func callersFromProto(word callpb.Caller) Callers {
	for _, k := range kinds {
		if k.word == word {
			return k.set
		}
	}
	return 0
}

// callerToProto returns the proto enum value of a single kind.
func callerToProto(c Callers) callpb.Caller {
	for _, k := range kinds {
		if k.set == c {
			return k.word
		}
	}
	return callpb.Caller_CALLER_UNSPECIFIED
}

// String names the callers, such as "managers and the local socket".
func (c Callers) String() string {
	var names []string
	for _, k := range kinds {
		if c&k.set != 0 {
			names = append(names, k.name)
		}
	}
	switch len(names) {
	case 0:
		return "nobody"
	case 1:
		return names[0]
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " and " + names[last]
}
