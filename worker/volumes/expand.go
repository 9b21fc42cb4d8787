package volumes

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

// Expand is like [spec.Expand], for a task that is about to mount its volumes. It rejects a template that computes the hash
// in an anonymous volume's name, because the managers authorize only the hashes that it spells out. An ordinary volume that
// the node already has may have such a name.
func (s *Store) Expand(t *clusterpb.Task, node template.Node) (*clusterpb.Task, error) {
	expanded, err := spec.Expand(t, node)
	if err != nil {
		return nil, err
	}
	declared := pod.Main(t.GetSpec()).GetMounts()
	for i, m := range pod.Main(expanded.GetSpec()).GetMounts() {
		name, written := m.GetVolume().GetVolume().GetName(), declared[i].GetVolume().GetVolume().GetName()
		isComputed := name != written && anonymous.IsName(name) && !anonymous.SpellsOut(written, name)
		if isComputed && !s.hasOrdinary(name) {
			return nil, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
				"mount at %s: its template computes %s, which is the name of an anonymous volume: write the last part as plain text",
				m.GetTarget(), text.Quote(name)))
		}
	}
	return expanded, nil
}

func (s *Store) hasOrdinary(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.named(name)
	return exists(v.specFile()) && v.origin() == nil
}
