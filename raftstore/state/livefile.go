package state

import (
	"maps"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
)

// propagateLiveFile gives the current revision of a live secret or config to the unfinished tasks that follow it.
func (tx *tx) propagateLiveFile(f *clusterpb.File) {
	if f.GetSpec().GetLive() == nil {
		return
	}
	for _, old := range slices.Collect(tx.TasksWith(f.GetId())) {
		if files := tx.followedFiles(old); !file.Same(files, old.GetFiles()) {
			svc, _ := tx.services.get(old.GetServiceId())
			t := shallowTask(old)
			t.Files = share(files, svc.GetFiles())
			tx.setTask(t)
		}
	}
}

// followedFiles returns a task's secrets and configs, with the current revision of each live file that it follows.
func (tx *tx) followedFiles(t *clusterpb.Task) []*clusterpb.ResolvedFile {
	files := slices.Clone(t.GetFiles())
	for i, have := range files {
		f, _ := tx.files.get(have.GetFileId())
		if live := f.GetSpec().GetLive(); live != nil && tx.follows(t, have.GetLive(), live) {
			files[i] = ResolveFile(f)
		}
	}
	return files
}

// follows reports whether a task's revision has the same source as the next one.
func (tx *tx) follows(t *clusterpb.Task, have, next *clusterpb.LiveFile) bool {
	if have != nil {
		return have.GetSource() == next.GetSource()
	}
	// The revision is from before format 4. Its source is the same if the pod has the current template, whose hash is
	// among the labels. Only the template of a CronJob can change without such a label.
	svc, ok := tx.services.get(t.GetServiceId())
	return ok && svc.GetSpec().GetJob().GetSchedule() == "" && maps.Equal(t.GetSpec().GetLabels(), svc.GetSpec().GetTask().GetLabels())
}
