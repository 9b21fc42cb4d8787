package digest

import (
	"bytes"
	"maps"
	"slices"
)

// Verdict is the result of comparing a replica's digests with those of the other replicas.
type Verdict struct {
	// Differ lists the replicas whose state differs from this replica's at some index, sorted.
	Differ []string
	// Outvoted is an index at which a majority of the voters agrees on one state, and this replica has a different
	// state. It is 0 if there is no such index.
	Outvoted uint64
}

// Judge compares a replica's digests with the digests of the other voters that responded. The other voters' digests are
// keyed by voter name. The "voters" argument is the total number of voters, including those that did not respond.
//
// A majority counts only if its members agree at every index that they have in common. Otherwise
// replicas that diverged at different indexes could outvote each other until no quorum is left.
func Judge(own Set, others map[string]Set, voters int) (v Verdict) {
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if own.conflicts(others[name]) {
			v.Differ = append(v.Differ, name)
		}
	}
	for _, index := range slices.Sorted(maps.Keys(own)) {
		groups := make(map[string][]Set) // by digest
		for _, name := range v.Differ {
			set := others[name]
			sum := string(set[index])
			if sum == "" || sum == string(own[index]) || slices.ContainsFunc(groups[sum], set.conflicts) {
				continue
			}
			if groups[sum] = append(groups[sum], set); len(groups[sum]) > voters/2 {
				v.Outvoted = index
				return v
			}
		}
	}
	return v
}

func (s Set) conflicts(other Set) bool {
	for index, sum := range s {
		if theirs, ok := other[index]; ok && !bytes.Equal(sum, theirs) {
			return true
		}
	}
	return false
}
