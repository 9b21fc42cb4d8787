// Package taskhash lets a reconnecting node and the leader find the tasks on which they already agree.
package taskhash

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Of hashes the fields whose change causes a new assignment: desired state, files, metadata and attachments. From the
// status, it hashes the state, the readiness, the restarts and the pause. Of returns false for a task that has not
// started yet, because its assignment also lists the sources of its images, which the hash does not cover.
func Of(t *clusterpb.Task, status *clusterpb.TaskStatus) (hash uint64, ok bool) {
	if status.GetState() < lifecycle.Running {
		return 0, false
	}
	b := append(make([]byte, 0, 256), t.GetId()...)
	for _, n := range []uint64{uint64(t.GetDesired()), t.GetDesiredIndex(), uint64(status.GetState())} {
		b = binary.AppendUvarint(b, n)
	}
	b = strconv.AppendBool(strconv.AppendBool(b, status.GetUnready()), status.GetPaused())
	for _, f := range t.GetFiles() {
		if f.GetLive() != nil { // the other revisions never change
			b = binary.AppendUvarint(b, f.GetRevision())
		}
	}
	if n := pod.Restarts(status); n > 0 { // otherwise the hash is the same as in earlier releases
		b = binary.AppendUvarint(b, uint64(n))
	}
	if m := t.GetMetadata(); m != nil {
		b = binary.AppendUvarint(append(b, 'm'), m.GetVersion())
	}
	for _, a := range t.GetAttachments() {
		b = append(append(b, '\n'), a.GetNetworkId()...)
		for _, addr := range a.GetAddresses() {
			b = append(append(b, ' '), addr...)
		}
		for _, alias := range a.GetAliases() {
			b = append(append(b, ','), alias...)
		}
	}
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:]), true
}
