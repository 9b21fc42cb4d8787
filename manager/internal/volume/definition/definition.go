// Package definition stores the services, secrets and configs of a stack with the backups of its volumes. See
// ../restore/DESIGN.md.
package definition

import (
	"bytes"
	"cmp"
	"compress/flate"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"io"
	"maps"
	"slices"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/volume/repokey"
	"github.com/muster/muster/manager/api/stack/plan"
	volumeapi "github.com/muster/muster/manager/api/volume"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// maxDefinition limits an encoded definition, which becomes an argument of restic.
const maxDefinition = 32 << 10

// Definition is a stack as it ran on a backup, with the content of its secrets and configs.
type Definition struct{ *clusterpb.StackRevision }

// Stack returns the name of the stack.
func (d Definition) Stack() string { return stack.Of(d.GetObjects().GetServices()[0].GetSpec()) }

// AddTo returns a copy of an application's record, with the volumes and the definition of the stack that owns a volume. A
// definition that is too large loses its compose files, then its external secrets, and is otherwise left out.
func AddTo(record map[string]string, st *state.State, name string) map[string]string {
	d, ok := Running(st, stack.Of(volumeapi.Named(st, name).GetSpec()))
	keys, err := repokey.DefinitionKeys(st.Secrets(), name)
	if !ok || err != nil {
		return record
	}
	record = maps.Clone(record)
	d.addVolumesTo(record)
	own := d.GetObjects().GetFiles()
	d.Objects.Files = slices.Concat(own, externalSecrets(st, d.Stack()))
	for _, shrink := range []func(){func() {}, func() { d.Source = nil }, func() { d.Objects.Files = own }} {
		shrink()
		if encrypted, err := d.encrypt(keys[0]); err == nil && len(encrypted) <= maxDefinition {
			record[repokey.DefinitionEntry] = encrypted
			break
		}
	}
	return record
}

// WithCurrentVolumes returns a copy of an older record, with the volumes of the stack that owns a volume. The restore of
// a stack skips the volumes that its newest backup does not list. Without services, each volume with backups counts.
func WithCurrentVolumes(older map[string]string, st *state.State, name string) map[string]string {
	record := make(map[string]string)
	maps.Copy(record, older)
	owner := stack.Of(volumeapi.Named(st, name).GetSpec())
	if d, isRunning := Running(st, owner); isRunning {
		d.addVolumesTo(record)
		return record
	}
	isOwned := func(s *clusterpb.BackupSeries) bool { return owner != "" && stack.Of(s) == owner }
	for set := range state.BackupSets(st) {
		entry := repokey.VolumeEntry + set.GetName()
		if _, isListed := record[entry]; !isListed && slices.ContainsFunc(set.GetSeries(), isOwned) {
			record[entry] = encodePolicy(volumeapi.Named(st, set.GetName()).GetPolicy())
		}
	}
	return record
}

func (d Definition) addVolumesTo(record map[string]string) {
	for _, v := range d.GetObjects().GetVolumes() {
		record[repokey.VolumeEntry+v.GetSpec().GetName()] = encodePolicy(v.GetPolicy())
	}
}

func encodePolicy(policy *clusterpb.VolumePolicy) string {
	encoded, _ := proto.Marshal(policy) // it was stored in that encoding
	return base64.RawURLEncoding.EncodeToString(encoded)
}

// PolicyOf returns the policy that a volume had at a backup, without its availability. It returns nil for the default.
func PolicyOf(b *nodepb.RepositoryBackup, name string) *clusterpb.VolumePolicy {
	policy := new(clusterpb.VolumePolicy)
	encoded, err := base64.RawURLEncoding.DecodeString(b.GetApplication()[repokey.VolumeEntry+name])
	if err != nil || len(encoded) == 0 || proto.Unmarshal(encoded, policy) != nil {
		return nil
	}
	policy.Availability = clusterpb.VolumePolicy_AVAILABILITY_UNSPECIFIED
	return policy
}

// Running returns the running objects of a stack, so it includes manual changes. Volumes are as declared, because a
// later deploy would otherwise remove their manual backup settings. A Kubernetes namespace has no definition.
func Running(st *state.State, name string) (Definition, bool) {
	record, _ := state.Stack(st, name)
	if name == "" || record.GetDocumentsVersion() != 0 || len(state.StackServices(st, name)) == 0 {
		return Definition{}, false
	}
	present := stack.Present(record)
	d := Definition{&clusterpb.StackRevision{
		Objects: plan.MembersOf(st, name).Declaration(), Images: make(map[string]*clusterpb.ResolvedImages), Source: present.GetSource(), Inputs: present.GetInputs(),
	}}
	for _, svc := range state.StackServices(st, name) {
		d.Images[svc.GetSpec().GetName()] = &clusterpb.ResolvedImages{Images: svc.GetImages()}
	}
	for _, f := range d.GetObjects().GetFiles() {
		f.Content, _ = contentOf(st, f.GetSpec().GetKind(), f.GetSpec().GetName())
	}
	d.Objects.Files = append(d.Objects.Files, removedFiles(st, name)...)
	volumes := slices.Concat(present.GetObjects().GetVolumes(), d.GetObjects().GetVolumes())
	slices.SortStableFunc(volumes, func(a, b *clusterpb.DeclaredVolume) int {
		return cmp.Compare(a.GetSpec().GetName(), b.GetSpec().GetName())
	})
	d.Objects.Volumes = slices.CompactFunc(volumes, func(a, b *clusterpb.DeclaredVolume) bool { return a.GetSpec().GetName() == b.GetSpec().GetName() })
	return d, true
}

func contentOf(st *state.State, kind clusterpb.FileKind, name string) (content []byte, exists bool) {
	f, exists := st.FileByName(kind, name)
	content, _ = st.FileContent(f.GetId(), file.Present(f).GetNumber())
	return content, exists
}

func (d Definition) encrypt(key []byte) (string, error) {
	encoded, err := proto.Marshal(d.StackRevision)
	if err != nil {
		return "", err
	}
	var compressed bytes.Buffer
	w, _ := flate.NewWriter(&compressed, flate.DefaultCompression) // the level is valid, and a buffer accepts every write
	_, _ = w.Write(encoded)
	_ = w.Close()
	aead, err := newCipher(key)
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, compressed.Bytes(), nil)), nil //nolint:gosec // the cipher generates the nonce
}

// In decrypts the definition in a backup with one of the keys. It returns NotFound if there is none.
func In(b *nodepb.RepositoryBackup, keys [][]byte) (Definition, error) {
	encrypted, _ := base64.RawURLEncoding.DecodeString(b.GetApplication()[repokey.DefinitionEntry]) // no key opens a damaged one
	for _, key := range keys {
		aead, err := newCipher(key)
		if err != nil {
			return Definition{}, err
		}
		compressed, err := aead.Open(nil, nil, encrypted, nil)
		if err != nil {
			continue
		}
		d := Definition{new(clusterpb.StackRevision)}
		encoded, err := io.ReadAll(flate.NewReader(bytes.NewReader(compressed)))
		if err == nil && proto.Unmarshal(encoded, d.StackRevision) == nil && len(d.GetObjects().GetServices()) > 0 {
			return d, nil
		}
	}
	return Definition{}, errdefs.ErrNotFound.WithMessage("the backup does not include the services and secrets of a stack")
}

func newCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
