// Package application identifies the images, settings, secrets and configs that run on a volume's data. A backup stores
// that record, and a restore compares it with the state. See ../backup/DESIGN.md.
package application

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// The keys of a record are KIND/NAME. Repositories store them, so neither they nor the inputs of a digest may change.
const (
	// kindImage has a container's image, with its digest if that is known. The other kinds have keyed digests.
	kindImage    = "image"
	kindSettings = "settings"
	kindSecret   = "secret"
	kindConfig   = "config"
	// keyID identifies the key of the digests. Another cluster's digests cannot be compared.
	keyID = "key/id"
)

// maxNamed limits the differences in a message.
const maxNamed = 5

const (
	copyInfix     = "_restored."
	maxSecretName = 64
)

const mismatchText = " does not match its services ("

// Application is the services that mount some volumes, and the other services of their stacks. One-off jobs are not part
// of it, because they are gone when a backup is restored.
type Application struct {
	st       *state.State
	volumes  []string
	services []*clusterpb.Service
	// mounting has the names of the services that mount the volumes.
	mounting map[string]bool
	// stacks has the key "" if a service belongs to no stack.
	stacks map[string]bool
}

// Of returns the application of a group of volumes.
func Of(st *state.State, volumes ...string) Application {
	a := Application{st: st, volumes: volumes, mounting: make(map[string]bool), stacks: make(map[string]bool)}
	users := st.VolumeUsers()
	for _, name := range volumes {
		for _, user := range users[name] {
			svc, _ := st.ServiceByName(user)
			a.mounting[user] = true
			a.stacks[stack.Of(svc.GetSpec())] = true
		}
	}
	for svc := range st.Services() {
		owner := stack.Of(svc.GetSpec())
		isRelated := owner != "" && a.stacks[owner] || a.mounting[svc.GetSpec().GetName()]
		if isRelated && oneoff.Source(svc.GetSpec()) == "" {
			a.services = append(a.services, svc)
		}
	}
	return a
}

// Index returns the log index of the application's last change. Nothing shows which services without a stack belong
// together, so all of them count for each other.
func (a Application) Index() (index uint64) {
	for svc := range a.st.Services() {
		if !a.stacks[stack.Of(svc.GetSpec())] {
			continue
		}
		index = max(index, svc.GetVersion(), svc.GetSpecVersion())
		for _, used := range svc.GetFiles() {
			f, _ := a.st.File(used.GetFileId())
			index = max(index, f.GetVersion())
		}
	}
	for name := range a.stacks {
		s, _ := state.Stack(a.st, name)
		index = max(index, s.GetVersion())
	}
	for _, name := range a.volumes {
		v, _ := a.st.Volume(name)
		index = max(index, v.GetVersion())
	}
	return index
}

// Record returns the value of RepositoryBackup.application.
func (a Application) Record() map[string]string {
	record := map[string]string{keyID: a.digest(keyID, nil)}
	addDigest := func(key string, content []byte) { record[key] = a.digest(key, content) }
	for _, svc := range a.services {
		name := svc.GetSpec().GetName()
		var settings []byte
		for _, c := range svc.GetSpec().GetTask().GetContainers() {
			record[imageKey(svc, c)] = ImageOf(svc, c)
			settings = fmt.Appendf(settings, "%q %q %q\n", c.GetCommand(), c.GetArgs(), slices.Sorted(slices.Values(c.GetEnv())))
		}
		var files []string
		for _, f := range svc.GetFiles() {
			key := fileKey(stack.Of(svc.GetSpec()), f)
			files = append(files, key)
			if content, stored := a.st.FileContent(f.GetFileId(), f.GetRevision()); stored {
				addDigest(key, content)
			}
		}
		slices.Sort(files)
		addDigest(kindSettings+"/"+name, fmt.Appendf(settings, "%q", files))
	}
	return record
}

func imageKey(svc *clusterpb.Service, c *clusterpb.ContainerSpec) string {
	return strings.TrimSuffix(kindImage+"/"+svc.GetSpec().GetName()+"/"+c.GetName(), "/")
}

// HadNoServices reports whether a backup was taken while its application had no services. It is false for the backup of
// an earlier release, which has no record.
func HadNoServices(b *nodepb.RepositoryBackup) bool { return HasNoServices(b.GetApplication()) }

// LastWithServices returns the backup whose record describes the services that ran on b. That is b itself, unless there
// were none: then it is the newest earlier backup of the series that had some. The search stops there even if that backup
// has no definition, because an older definition may not match the data. The backups of a series must be oldest first.
func LastWithServices(list []*nodepb.RepositoryBackup, b *nodepb.RepositoryBackup) *nodepb.RepositoryBackup {
	i := slices.IndexFunc(list, func(other *nodepb.RepositoryBackup) bool { return other.GetId() == b.GetId() })
	for _, earlier := range slices.Backward(list[:i+1]) {
		if earlier.GetSeries() == b.GetSeries() && !HadNoServices(earlier) {
			return earlier
		}
	}
	return b
}

// HasNoServices reports whether a record describes an application without services.
func HasNoServices(record map[string]string) bool {
	_, recorded := record[keyID]
	return recorded && len(record) == 1
}

// CopyName returns the name of a stack's own copy of an external secret, which has the value from a backup.
func CopyName(stackName, secret string) string {
	if name := stackName + copyInfix + secret; len(name) <= maxSecretName {
		return name
	}
	return fmt.Sprintf("%.40s%s%.6x", stackName, copyInfix, sha256.Sum256([]byte(stackName+"/"+secret)))
}

// IsCopy reports whether a secret has a name of the form of [CopyName], for its own stack or an existing one.
func IsCopy(st *state.State, s *clusterpb.FileSpec) bool {
	if s.GetKind() != clusterpb.FileKind_FILE_KIND_SECRET || !strings.Contains(s.GetName(), copyInfix) {
		return false
	}
	return slices.ContainsFunc(append(state.StackNames(st), stack.Of(s)), func(name string) bool {
		return strings.HasPrefix(s.GetName(), name+copyInfix) || strings.HasPrefix(s.GetName(), fmt.Sprintf("%.40s%s", name, copyInfix))
	})
}

// fileKey records a stack's copy of an external secret as the original, because the containers see no difference.
func fileKey(stackName string, f *clusterpb.ResolvedFile) string {
	if f.GetKind() == clusterpb.FileKind_FILE_KIND_SECRET {
		return kindSecret + "/" + strings.TrimPrefix(f.GetName(), stackName+copyInfix)
	}
	return kindConfig + "/" + f.GetName()
}

// ImageOf returns the image of a container, with its digest if that is known.
func ImageOf(svc *clusterpb.Service, c *clusterpb.ContainerSpec) string {
	return imageAmong(svc.GetImages(), c)
}

func imageAmong(images []*clusterpb.ResolvedImage, c *clusterpb.ContainerSpec) string {
	name, _, _ := strings.Cut(c.GetImage(), "@")
	for _, i := range images {
		if _, digest, pinned := strings.Cut(i.GetPinned(), "@"); pinned && i.GetImage() == c.GetImage() {
			return name + "@" + digest
		}
	}
	return c.GetImage()
}

// digest is keyed, because a user who may list backups could otherwise guess a password. It uses the cluster's first
// backup key, which outlasts a rotation.
func (a Application) digest(key string, content []byte) string {
	keys := append(slices.Clone(a.st.Secrets().GetFormerBackupKeys()), a.st.Secrets().GetBackupKey())
	mac := hmac.New(sha256.New, keys[0])
	mac.Write([]byte("application\x00" + key + "\x00"))
	mac.Write(content)
	return fmt.Sprintf("%.8x", mac.Sum(nil))
}

// Mismatch describes how the application differs from the one that ran on a backup, or returns "". A service or a secret
// that was added since is not a difference. Without a record of services, it reports any later update or new deploy.
func (a Application) Mismatch(b *nodepb.RepositoryBackup) string {
	if b == nil || len(a.services) == 0 {
		return ""
	}
	found := a.differences(b.GetApplication())
	if !listsServices(b.GetApplication()) {
		found = a.changesAfter(b.GetAt().AsTime())
		if len(found) == 0 {
			found = a.creationsAfter(b.GetAt().AsTime())
		}
	}
	return describe("backup", found)
}

// listsServices is false for the record of an unmounted volume, even if it has the definition of the volume's stack.
func listsServices(record map[string]string) bool {
	for key := range record {
		if strings.HasPrefix(key, kindImage+"/") {
			return true
		}
	}
	return false
}

func describe(kind string, differences []string) string {
	if len(differences) == 0 {
		return ""
	}
	return "the " + kind + mismatchText + text.List(differences, maxNamed) + "): roll those changes back, or repeat them in the data"
}

// difference matches an item of a mismatch, with the kind and the name of its object.
var difference = lazyregexp.New(`(service|secret|config) ([^\s/]+)\S* (is missing|had other settings|had another value|was (?:created|updated) later|ran \S+ instead of [^\s,)]+)`)

// Redact removes the differences of the objects that a user may not read from a text. It leaves other texts as they are.
func Redact(message string, canRead func(kind, name string) bool) string {
	if !strings.Contains(message, mismatchText) {
		return message
	}
	return difference().ReplaceAllStringFunc(message, func(item string) string {
		if parts := difference().FindStringSubmatch(item); !canRead(parts[1], parts[2]) {
			return "a hidden object has changed"
		}
		return item
	})
}

func (a Application) differences(then map[string]string) (found []string) {
	now := a.Record()
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(then))) { // secrets precede images
		kind, name, _ := strings.Cut(key, "/")
		value, exists := now[key]
		switch {
		case !exists && kind == kindSettings:
			found = append(found, "service "+name+" is missing")
		case !exists || value == then[key]:
		case kind == kindImage:
			found = append(found, ImageDifference(name, then[key], value)...)
		case now[keyID] != then[keyID]:
		case kind == kindSettings:
			found = append(found, "service "+name+" had other settings")
		case kind == kindSecret || kind == kindConfig:
			found = append(found, kind+" "+name+" had another value")
		}
	}
	return found
}

// ImageDifference compares digests if both are known, and otherwise names.
func ImageDifference(container, then, now string) []string {
	oldName, oldDigest, _ := strings.Cut(then, "@")
	newName, newDigest, _ := strings.Cut(now, "@")
	pinned := oldDigest != "" && newDigest != ""
	if pinned && oldDigest == newDigest || !pinned && oldName == newName {
		return nil
	}
	if oldName == newName {
		oldName, newName = then, now
	}
	return []string{fmt.Sprintf("service %s ran %s instead of %s", container, oldName, newName)}
}

// changesAfter is for a backup of an earlier release, which has no record, or of a volume that no service mounted.
func (a Application) changesAfter(captured time.Time) (found []string) {
	for _, svc := range a.services {
		if svc.GetUpdate().GetStartedAt().AsTime().After(captured) {
			found = append(found, "service "+svc.GetSpec().GetName()+" was updated later")
		}
	}
	return found
}

// creationsAfter names the services that mount the volumes if all of them are newer than a copy, as when a stack was
// removed and deployed again. Otherwise the newer ones are additions.
func (a Application) creationsAfter(captured time.Time) (found []string) {
	for _, svc := range a.services {
		if !a.mounting[svc.GetSpec().GetName()] {
			continue
		}
		if !svc.GetCreatedAt().AsTime().After(captured) {
			return nil
		}
		found = append(found, "service "+svc.GetSpec().GetName()+" was created later")
	}
	return found
}
