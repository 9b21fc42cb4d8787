package backups

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/atomicfile"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// maxSkew is the tolerated clock skew: a backup timestamped this far in the future still counts as current.
const maxSkew = time.Minute

// file is a file at a destination. Its size is in bytes.
type file struct {
	name string
	size int64
}

func prefixOf(clusterID string) string { return backup.FilePrefix + clusterID + "-" }

// nameOf returns the file name of a backup that started at the given time and state index.
func nameOf(clusterID string, at time.Time, index uint64) string {
	return backup.FileName{ClusterID: clusterID, At: at, Index: index}.String()
}

// parsedName is a backup file name and the fields parsed from it.
type parsedName struct {
	name  string
	at    time.Time
	index uint64
}

// parse accepts only the exact names that nameOf returns for the cluster.
func parse(clusterID, name string) (p parsedName, ours bool) {
	n, ok := backup.ParseFileName(name)
	return parsedName{name, n.At, n.Index}, ok && n.ClusterID == clusterID
}

func (p parsedName) compare(other parsedName) int {
	return cmp.Or(p.at.Compare(other.at), cmp.Compare(p.index, other.index))
}

// currentBackup returns a backup that was taken under the current schedule, at or after the last due time. A backup
// from before a recovery does not count, because it may contain discarded writes.
func currentBackup(files []file, st *state.State, now time.Time) (file, bool) {
	b := st.Cluster().GetBackups()
	first := max(b.GetVersion(), st.Cluster().GetRecovery().GetEpoch())
	for _, f := range files {
		p, ours := parse(st.Cluster().GetId(), f.name)
		if ours && first <= p.index && p.index <= st.Index && p.at.Sub(now) < maxSkew && backup.DueAfter(b.GetSpec(), p.at).After(now) {
			return f, true
		}
	}
	return file{}, false
}

// retentionCount returns the number of backups to retain, or 0 for all. The first backup after a
// recovery deletes no older backups: if the wrong backup was restored, the right one must still exist.
func retentionCount(c *clusterpb.Cluster) uint32 {
	b, epoch := c.GetBackups(), c.GetRecovery().GetEpoch()
	if last, _ := parse(c.GetId(), b.GetLastSuccess().GetName()); cmp.Or(last.index, b.GetVersion()) < epoch {
		return 0
	}
	return newestCount(b.GetSpec())
}

// obsolete returns the expired files, and the interim backup that the latest one replaces.
func obsolete(files []file, c *clusterpb.Cluster, latest string, why occasion) (names []string) {
	keep := retentionCount(c)
	if previous := c.GetBackups().GetLastSuccess(); keep > 0 && previous.GetInterim() && previous.GetName() != latest {
		names = append(names, previous.GetName())
		files = slices.DeleteFunc(slices.Clone(files), func(f file) bool { return f.name == previous.GetName() })
	}
	if why == interim {
		return names
	}
	return append(names, spareHistory(expired(files, c.GetId(), latest, keep), files, c, latest, why)...)
}

// expired returns the files to delete after the latest backup is stored, including temporary files left by a crash. The
// "keep" argument is the number of backups to retain, including the latest; 0 retains all. A file can expire only if it
// is older than the latest backup and does not have a higher index. Comparing times is not enough, because managers
// from before a recovery may still take backups of an older state.
func expired(files []file, clusterID, latest string, keep uint32) (names []string) {
	newest, _ := parse(clusterID, latest)
	var older []parsedName
	for _, f := range files {
		name, isDraft := atomicfile.CutDraft(f.name)
		switch p, ours := parse(clusterID, name); {
		case !ours || p.compare(newest) >= 0 || p.index > newest.index:
		case isDraft:
			names = append(names, f.name)
		case keep > 0:
			older = append(older, p)
		}
	}
	slices.SortFunc(older, parsedName.compare)
	for older = slices.Compact(older); len(older) > 0 && uint32(len(older)) >= keep; older = older[1:] {
		names = append(names, older[0].name)
	}
	return names
}
