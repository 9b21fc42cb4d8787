package server

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/muster/muster/cmd/helpers/internal/kube/cache"
	"github.com/muster/muster/cmd/helpers/internal/kube/kinds"
	"github.com/muster/muster/cmd/helpers/internal/kube/view"
	"github.com/muster/muster/internal/wait"
)

// expiryInterval is the time between searches for expired Jobs.
const expiryInterval = 2 * time.Second

// expireJobs deletes the Jobs whose ttlSecondsAfterFinished has passed, as root. Every manager that serves the API
// does so. The preconditions make that safe.
func (s *Server) expireJobs(ctx context.Context) {
	for wait.Sleep(ctx, expiryInterval) {
		for _, job := range s.expiredJobs() {
			key := view.Key{Resource: kinds.Jobs, Namespace: job.Namespace, Name: job.Name}
			options := &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &job.UID, ResourceVersion: &job.ResourceVersion}}
			err := s.newDeletion(key, options, func(...string) {}).execute(ctx)
			if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) && !isUnavailable(err) && ctx.Err() == nil {
				s.log.Warn("cannot delete an expired job", "namespace", job.Namespace, "job", job.Name, "error", err)
			}
		}
	}
}

func (s *Server) expiredJobs() (expired []*batchv1.Job) {
	resource, _ := kinds.ByPlural(kinds.Jobs)
	query, _ := cache.NewQuery(resource, "", nil, nil) // only a selector can be invalid
	entries, _, _ := s.cache.List(query, 0)            // the latest version is always available
	for _, entry := range entries {
		key := view.Key{Resource: kinds.Jobs}
		key.Namespace, key.Name = entry.Name()
		var stored kinds.Object
		s.cache.Read(func(state cache.Snapshot) { stored, _ = state.Stored(key) })
		// The cluster itself expires the runs of a CronJob, which have no document.
		if job, ok := stored.(*batchv1.Job); !ok || job.Spec.TTLSecondsAfterFinished == nil || job.DeletionTimestamp != nil {
			continue
		}
		obj, _ := entry.Decode(resource)
		if job, ok := obj.(*batchv1.Job); ok && isExpired(job) {
			expired = append(expired, job)
		}
	}
	return expired
}

func isExpired(job *batchv1.Job) bool {
	for _, c := range job.Status.Conditions {
		if ttl := job.Spec.TTLSecondsAfterFinished; ttl != nil && c.Status == corev1.ConditionTrue && (c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed) {
			return time.Since(c.LastTransitionTime.Time) >= time.Duration(*ttl)*time.Second
		}
	}
	return false
}
