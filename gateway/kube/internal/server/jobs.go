package server

import (
	"cmp"
	"context"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/gateway/kube/internal/cache"
	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/view"
)

// deleteOldJobs deletes the stored Jobs that have expired or exceed the history limits of their CronJob. The runs of a
// CronJob are not stored as Jobs, and the cluster expires them itself.
func (s janitor) deleteOldJobs(ctx context.Context) {
	var old []*batchv1.Job
	s.cache.Read(func(state cache.Snapshot) { old = oldJobs(state) })
	for _, job := range old {
		options := &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &job.UID, ResourceVersion: &job.ResourceVersion}}
		s.report(ctx, "delete an old job", keyOf(job), s.newDeletion(keyOf(job), options, func(...string) {}).execute(ctx))
	}
}

func oldJobs(state cache.Snapshot) (old []*batchv1.Job) {
	manual := make(map[*batchv1.CronJob][]*batchv1.Job)
	for _, obj := range state.List(kinds.Jobs) {
		stored, _ := obj.(*batchv1.Job)
		cron := cronJobOf(state, stored)
		if stored.DeletionTimestamp != nil || cron == nil && stored.Spec.TTLSecondsAfterFinished == nil {
			continue
		}
		switch job := liveJob(state, keyOf(stored)); {
		case job == nil:
		case isExpired(job):
			old = append(old, job)
		case cron != nil:
			manual[cron] = append(manual[cron], job)
		}
	}
	for cron, jobs := range manual {
		old = append(old, beyondHistory(cron, jobs, state.Runs(cron))...)
	}
	return old
}

// cronJobOf returns the stored CronJob that controls a Job, as after "kubectl create job --from", or nil.
func cronJobOf(state cache.Snapshot, job *batchv1.Job) *batchv1.CronJob {
	ref := metav1.GetControllerOfNoCopy(job)
	if ref == nil {
		return nil
	}
	stored, _ := state.Stored(view.Key{Resource: kinds.CronJobs, Namespace: job.Namespace, Name: ref.Name})
	if cron, ok := stored.(*batchv1.CronJob); ok && cron.UID == ref.UID {
		return cron
	}
	return nil
}

// liveJob returns a Job with its status and version, or nil.
func liveJob(state cache.Snapshot, key view.Key) (job *batchv1.Job) {
	if entry := state.Entry(key); entry != nil {
		resource, _ := kinds.ByPlural(kinds.Jobs)
		obj, _ := entry.Decode(resource) // the cache encoded the entry
		job, _ = obj.(*batchv1.Job)
	}
	return job
}

// beyondHistory returns the manual Jobs that a CronJob's limits exclude. As in Kubernetes, each limit keeps the Jobs that
// started last, and the scheduled runs count too.
func beyondHistory(cron *batchv1.CronJob, manual, runs []*batchv1.Job) (excess []*batchv1.Job) {
	started := func(j *batchv1.Job) time.Time { return cmp.Or(j.Status.StartTime, &j.CreationTimestamp).Time }
	newestFirst := slices.Concat(manual, runs)
	slices.SortFunc(newestFirst, func(a, b *batchv1.Job) int {
		return cmp.Or(started(b).Compare(started(a)), cmp.Compare(b.Name, a.Name))
	})
	limits := map[batchv1.JobConditionType]*int32{batchv1.JobComplete: cron.Spec.SuccessfulJobsHistoryLimit, batchv1.JobFailed: cron.Spec.FailedJobsHistoryLimit}
	counts := make(map[batchv1.JobConditionType]int32)
	for _, job := range newestFirst {
		result := outcome(job).Type
		counts[result]++
		if limit := limits[result]; limit != nil && counts[result] > *limit && slices.Contains(manual, job) {
			excess = append(excess, job)
		}
	}
	return excess
}

func isExpired(job *batchv1.Job) bool {
	end, ttl := outcome(job), job.Spec.TTLSecondsAfterFinished
	return end.Type != "" && ttl != nil && time.Since(end.LastTransitionTime.Time) >= time.Duration(*ttl)*time.Second
}

// outcome returns the condition that finished a Job, or an empty one.
func outcome(job *batchv1.Job) batchv1.JobCondition {
	for _, c := range job.Status.Conditions {
		if c.Status == corev1.ConditionTrue && (c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed) {
			return c
		}
	}
	return batchv1.JobCondition{}
}
