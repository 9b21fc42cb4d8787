package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/anonymous"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/template"
)

// Expand is like [spec.Expand], for a task that is about to mount its volumes. It rejects a template that computes the hash
// in an anonymous volume's name, because the managers authorize only the hashes that it spells out. An ordinary volume from
// before the upgrade may have such a name.
func (s *Store) Expand(t *clusterpb.Task, node template.Node) (*clusterpb.Task, error) {
	expanded, err := spec.Expand(t, node)
	if err != nil {
		return nil, err
	}
	declared := pod.Main(t.GetSpec()).GetMounts()
	for i, m := range pod.Main(expanded.GetSpec()).GetMounts() {
		name, written := m.GetVolume().GetVolume().GetName(), declared[i].GetVolume().GetVolume().GetName()
		isComputed := name != written && anonymous.IsName(name) && !anonymous.SpellsOut(written, name)
		if isComputed && !s.isEarlierName(name) {
			return nil, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
				"mount at %s: its template computes %s, which is the name of an anonymous volume: write the last part as plain text",
				m.GetTarget(), text.Quote(name)))
		}
	}
	return expanded, nil
}

// earlierNamesFile lists the ordinary volumes that had a reserved name when the node was upgraded, one on each line.
const earlierNamesFile = ".earlier-names"

// recordEarlierNames writes that file once. Later, a missing origin proves nothing: an anonymous volume loses it when it is
// adopted, moved or restored.
func (s *Store) recordEarlierNames() error {
	path := filepath.Join(s.dir, earlierNamesFile)
	if exists(path) {
		return nil
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	var list []byte
	for _, e := range entries {
		if anonymous.IsName(e.Name()) && s.named(e.Name()).origin() == nil {
			list = fmt.Appendln(list, e.Name())
		}
	}
	return atomicfile.Write(path, list)
}

func (s *Store) isEarlierName(name string) bool {
	list, _ := os.ReadFile(filepath.Join(s.dir, earlierNamesFile)) // without the file, no name is exempt
	return slices.Contains(strings.Fields(string(list)), name)
}
