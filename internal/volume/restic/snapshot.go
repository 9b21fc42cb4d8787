package restic

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

const timeLayout = time.DateTime + ".999999999"

// A tag of a snapshot is KEY=VALUE, with one of these keys.
const (
	contentsTag    = "contents"
	diskTag        = "disk"
	captureTag     = "capture"
	seriesTag      = "series"
	groupTag       = "group"
	volumeTag      = "volume"
	labelTag       = "label"
	optionTag      = "option"
	applicationTag = "application"
	digestTag      = "digest"
	imageTag       = "image"
	nameTag        = "name"
	manualTag      = "manual"      // absent for a scheduled backup
	consistencyTag = "consistency" // absent if the writers were frozen
	heldTag        = "held-since"  // absent unless the volume had a held snapshot
)

// contents counts the regular files and the directories of a tree, and the length of the files.
type contents struct{ files, dirs, bytes int64 }

func (c contents) String() string { return fmt.Sprintf("%d/%d/%d", c.files, c.dirs, c.bytes) }

// measure returns the contents of dir, and the space that they occupy.
func measure(ctx context.Context, dir string) (c contents, diskBytes int64, err error) {
	err = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			c.dirs++
		}
		if entry.Type().IsRegular() {
			var stat unix.Stat_t
			if err := unix.Lstat(name, &stat); err != nil {
				return &fs.PathError{Op: "lstat", Path: name, Err: err}
			}
			c.files++
			c.bytes += stat.Size
			diskBytes += stat.Blocks * 512 / max(1, int64(stat.Nlink))
		}
		return context.Cause(ctx)
	})
	return c, diskBytes, err
}

// summary is restic's account of the files that it has stored.
type summary struct {
	Files          int64 `json:"total_files_processed"`
	Bytes          int64 `json:"total_bytes_processed"`
	DirsNew        int64 `json:"dirs_new"`
	DirsChanged    int64 `json:"dirs_changed"`
	DirsUnmodified int64 `json:"dirs_unmodified"`
	AddedBytes     int64 `json:"data_added_packed"`
}

func (s summary) contents() contents {
	return contents{s.Files, s.DirsNew + s.DirsChanged + s.DirsUnmodified, s.Bytes}
}

// snapshot is an entry in the output of "restic snapshots".
type snapshot struct {
	ID       string    `json:"id"`
	Time     time.Time `json:"time"`
	Hostname string    `json:"hostname"`
	Tags     []string  `json:"tags"`
	Summary  summary   `json:"summary"`
	// Original is set if a user has derived the snapshot from another one, for example with "restic rewrite".
	Original string `json:"original"`
	// unreadable is true if only the ID is known.
	unreadable bool
}

// snapshots returns the snapshots, oldest first. One damaged snapshot must not block the restore of another.
func (r *repository) snapshots(ctx context.Context) (all []snapshot, err error) {
	if err := r.probe(ctx); err != nil {
		return nil, err
	}
	ids, err := r.snapshotIDs(ctx)
	if err != nil {
		return nil, err
	}
	if all, err = r.readableSnapshots(ctx); err != nil {
		return nil, err
	}
	remaining, err := r.snapshotIDs(ctx) // a concurrent prune is not damage
	if err != nil {
		return nil, err
	}
	readable := make(map[string]bool)
	for _, s := range all {
		readable[s.ID] = true
	}
	for _, id := range ids {
		if !readable[id] && slices.Contains(remaining, id) {
			all = append(all, snapshot{ID: id, unreadable: true})
		}
	}
	if len(readable) == 0 && len(all) > 0 {
		return nil, fmt.Errorf("it is damaged: none of its backups can be read: %w", errdefs.ErrDataLoss)
	}
	slices.SortStableFunc(all, byTime)
	return all, nil
}

func byTime(a, b snapshot) int { return a.Time.Compare(b.Time) }

// readableSnapshots returns the snapshots that restic can load. restic fails at the first one that it cannot, so the
// command is repeated with the IDs of the others.
func (r *repository) readableSnapshots(ctx context.Context) (all []snapshot, err error) {
	var ids, skipped []string
	for {
		err := r.run(ctx, command{
			args:   append([]string{"snapshots", "--no-lock"}, ids...),
			stdout: func(out io.Reader) error { return json.NewDecoder(out).Decode(&all) },
		})
		if err == nil {
			return all, nil
		}
		failed := unloadableID(err)
		if failed == "" || slices.Contains(skipped, failed) {
			return nil, err
		}
		skipped = append(skipped, failed)
		if ids, err = r.snapshotIDs(ctx, skipped...); len(ids) == 0 {
			return nil, err
		}
	}
}

// snapshotIDs returns the IDs of the snapshots, except those with one of the prefixes.
func (r *repository) snapshotIDs(ctx context.Context, skipped ...string) (ids []string, err error) {
	names, err := r.list(ctx, snapshotsDir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		id := filepath.Base(name)
		isSkipped := slices.ContainsFunc(skipped, func(prefix string) bool { return strings.HasPrefix(id, prefix) })
		if fileID.MatchString(id) && !isSkipped {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// isManaged is false for a snapshot that a user has stored or altered with restic. It is neither listed nor deleted.
func (s snapshot) isManaged() bool {
	return s.value(contentsTag) != "" && !slices.Contains(s.Tags, "repaired") && (s.Original == "" || s.hasAllFiles())
}

// hasAllFiles reports whether the snapshot has all files that the directory had.
func (s snapshot) hasAllFiles() bool { return s.value(contentsTag) == s.Summary.contents().String() }

func (s snapshot) isComplete() bool { return s.isManaged() && s.hasAllFiles() }

// tagsOf returns the tags that describe a backup. Values are escaped, because restic splits a tag at commas.
func tagsOf(b *nodepb.RepositoryBackup, c contents) (tags []string) {
	add := func(key string, values ...string) {
		for _, v := range values {
			if v != "" {
				tags = append(tags, key+"="+strings.ReplaceAll(url.PathEscape(v), "%2F", "/"))
			}
		}
	}
	add(volumeTag, b.GetVolumeSpec().GetName())
	add(captureTag, b.GetCaptureId())
	add(seriesTag, b.GetSeries())
	add(nameTag, b.GetName())
	if b.GetManual() {
		add(manualTag, "true")
	}
	add(groupTag, b.GetGroup()...)
	add(imageTag, b.GetImageNames()...)
	add(digestTag, b.GetImageDigest())
	add(contentsTag, c.String())
	add(diskTag, strconv.FormatInt(b.GetDiskBytes(), 10))
	if b.GetConsistency() != clusterpb.Consistency_CONSISTENCY_UNSPECIFIED {
		add(consistencyTag, b.GetConsistency().String())
	}
	if since := b.GetHeldSince(); since != nil {
		add(heldTag, since.AsTime().Format(time.RFC3339Nano))
	}
	for name, v := range b.GetVolumeSpec().GetLabels() {
		add(labelTag, name+"="+v)
	}
	for name, v := range b.GetVolumeSpec().GetOptions() {
		add(optionTag, name+"="+v)
	}
	for name, v := range b.GetApplication() {
		add(applicationTag, name+"="+v)
	}
	return tags
}

// backup is the inverse of tagsOf.
func (s snapshot) backup() *nodepb.RepositoryBackup {
	b := &nodepb.RepositoryBackup{
		Id: s.ID, At: timestamppb.New(s.Time), Hostname: s.Hostname, SizeBytes: s.Summary.Bytes, AddedBytes: s.Summary.AddedBytes,
		CaptureId: s.value(captureTag), Series: s.value(seriesTag), Group: s.values(groupTag),
		Files: s.Summary.Files, Name: s.value(nameTag), Manual: s.value(manualTag) != "",
		ImageDigest: s.value(digestTag), ImageNames: s.values(imageTag),
		Consistency: clusterpb.Consistency(clusterpb.Consistency_value[s.value(consistencyTag)]),
	}
	b.Application = s.pairs(applicationTag)
	b.DiskBytes, _ = strconv.ParseInt(s.value(diskTag), 10, 64) // 0 means unknown
	if since, err := time.Parse(time.RFC3339Nano, s.value(heldTag)); err == nil {
		b.HeldSince = timestamppb.New(since)
	}
	if name := s.value(volumeTag); name != "" {
		b.VolumeSpec = &clusterpb.VolumeSpec{Name: name, Labels: s.pairs(labelTag), Options: s.pairs(optionTag)}
	}
	return b
}

func (s snapshot) values(key string) (values []string) {
	for _, tag := range s.Tags {
		escaped, ok := strings.CutPrefix(tag, key+"=")
		if v, err := url.PathUnescape(escaped); ok && err == nil {
			values = append(values, strings.ToValidUTF8(v, ""))
		}
	}
	return values
}

func (s snapshot) value(key string) string { return strings.Join(s.values(key), ",") }

func (s snapshot) pairs(key string) map[string]string {
	pairs := make(map[string]string)
	for _, pair := range s.values(key) {
		name, v, _ := strings.Cut(pair, "=")
		pairs[name] = v
	}
	return pairs
}
