package view

import (
	"fmt"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
)

// jobRenderer computes the status of Jobs and CronJobs, and the Jobs of a CronJob.
type jobRenderer struct{ *workload }

// deletedPodsAnnotation lists a Job's finished pods that users have deleted, by the last part of each pod's name. The
// task of such a pod remains, because its slot would otherwise run again.
const deletedPodsAnnotation = "muster/deleted-pods"

// DeletePod edits a Job so that one of its finished pods is no longer shown. The pod still counts in the Job's status.
func DeletePod(j *batchv1.Job, podName string) {
	metav1.SetMetaDataAnnotation(&j.ObjectMeta, deletedPodsAnnotation, strings.TrimSpace(j.Annotations[deletedPodsAnnotation]+" "+nameSuffix(podName)))
}

func (w *workload) isDeleted(p *pod) bool {
	return w.key.Resource == kinds.Jobs && lifecycle.Ended(p.Task.GetStatus().GetState()) &&
		strings.Contains(w.owner.GetAnnotations()[deletedPodsAnnotation], nameSuffix(p.Name))
}

func nameSuffix(name string) string { return name[strings.LastIndexByte(name, '-')+1:] }

func (w jobRenderer) completeJob(j *batchv1.Job) {
	j.Status = batchv1.JobStatus{}
	if w.service != nil {
		j.Status = w.runStatus(j, job.Current(w.service.GetJob()))
	}
}

// runStatus returns the status of the Job j, computed from its run. run is nil before the job has started.
func (w jobRenderer) runStatus(j *batchv1.Job, run *clusterpb.JobRun) batchv1.JobStatus {
	s := w.countRun(run.GetNumber(), &j.Spec)
	suspended := w.key.Resource == kinds.Jobs && ptr.Deref(j.Spec.Suspend, false)
	if run.GetStartedAt() != nil && !suspended {
		s.StartTime = new(timeOf(run.GetStartedAt()))
	}
	at := later(timeOf(run.GetEndedAt(), w.service.GetUpdatedAt()), j.CreationTimestamp)
	add := func(reason, message string, conditionTypes ...batchv1.JobConditionType) {
		for _, t := range conditionTypes {
			s.Conditions = append(s.Conditions, batchv1.JobCondition{
				Type: t, Status: corev1.ConditionTrue, Reason: reason, Message: message, LastProbeTime: at, LastTransitionTime: at,
			})
		}
	}
	reason, message := runOutcome(run, &j.Spec)
	// A Job that a rule has ended is finished only once its remaining pods have stopped.
	stopping := run.GetEndedBy() != clusterpb.JobRun_RULE_UNSPECIFIED && s.Active+*s.Terminating > 0
	switch state := run.GetState(); {
	case state == job.Completed && stopping:
		add(reason, message, batchv1.JobSuccessCriteriaMet)
	case state == job.Completed:
		s.CompletionTime = &at
		add(reason, message, batchv1.JobSuccessCriteriaMet, batchv1.JobComplete)
	case stopping:
		add(reason, message, batchv1.JobFailureTarget)
	case job.TimedOut(run):
		add(reason, message, batchv1.JobFailureTarget, batchv1.JobFailed)
	case state == job.Failed:
		s.Failed = max(s.Failed, 1)
		add(reason, message, batchv1.JobFailureTarget, batchv1.JobFailed)
	case suspended:
		add("JobSuspended", "Job suspended", batchv1.JobSuspended)
	}
	return s
}

// runOutcome returns the reason and the message of a run that has completed or failed.
func runOutcome(run *clusterpb.JobRun, spec *batchv1.JobSpec) (reason, message string) {
	switch rule := run.GetEndedBy(); {
	case rule == clusterpb.JobRun_RULE_SUCCESS:
		return batchv1.JobReasonSuccessPolicy, "Matched a rule of the success policy"
	case run.GetState() == job.Completed:
		return batchv1.JobReasonCompletionsReached, "Reached expected number of succeeded pods"
	case job.TimedOut(run):
		return batchv1.JobReasonDeadlineExceeded, "Job was active longer than specified deadline"
	case rule == clusterpb.JobRun_RULE_ON_FAILURE:
		return batchv1.JobReasonPodFailurePolicy, "A pod failed and matched a FailJob rule"
	case rule == clusterpb.JobRun_RULE_MAX_FAILED_SLOTS:
		return batchv1.JobReasonMaxFailedIndexesExceeded, "Job has exceeded the specified maximal number of failed indexes"
	case rule == clusterpb.JobRun_RULE_UNSPECIFIED && spec.BackoffLimitPerIndex != nil:
		return batchv1.JobReasonFailedIndexes, "Job has failed indexes"
	}
	return batchv1.JobReasonBackoffLimitExceeded, "Job has reached the specified backoff limit"
}

// countRun counts the pods of a run.
func (w jobRenderer) countRun(number uint64, spec *batchv1.JobSpec) batchv1.JobStatus {
	var tally kubepod.Tally
	for _, s := range w.slots {
		tally.Add(w.service, number, s.tasks)
	}
	s := batchv1.JobStatus{Ready: new(int32(0)), Terminating: new(int32(0)), Succeeded: int32(len(tally.Completed))}
	// Before state format 4, a new task stands for a restart of an OnFailure pod.
	if spec.Template.Spec.RestartPolicy == corev1.RestartPolicyNever || w.service.GetSpec().GetJob().GetRules() != nil {
		s.Failed = int32(tally.Failures)
	}
	for p := range w.pods() {
		switch {
		case p.Task.GetRun() != number:
			continue
		case p.terminating:
			*s.Terminating++
		case p.active():
			s.Active++
		}
		if p.serving() {
			*s.Ready++
		}
	}
	if ptr.Deref(spec.CompletionMode, "") == batchv1.IndexedCompletion {
		s.CompletedIndexes = indexesOf(tally.Completed)
	}
	if spec.BackoffLimitPerIndex != nil {
		s.FailedIndexes = new(indexesOf(tally.Failed))
	}
	return s
}

// indexesOf formats the completion indexes of ascending slots.
func indexesOf(slots []uint32) string {
	indexes := make([]int, len(slots))
	for i, number := range slots {
		indexes[i] = int(number) - 1
	}
	return intervals(indexes)
}

// intervals formats ascending numbers as in "0,1,3-5". A range has at least three numbers.
func intervals(numbers []int) string {
	var parts []string
	for first := 0; first < len(numbers); {
		last := first
		for last+1 < len(numbers) && numbers[last+1] <= numbers[last]+1 {
			last++
		}
		if numbers[last] > numbers[first]+1 {
			parts = append(parts, fmt.Sprintf("%d-%d", numbers[first], numbers[last]))
		} else {
			for n := numbers[first]; n <= numbers[last]; n++ {
				parts = append(parts, strconv.Itoa(n))
			}
		}
		first = last + 1
	}
	return strings.Join(parts, ",")
}

func (w jobRenderer) completeCronJob(c *batchv1.CronJob) {
	c.Status = batchv1.CronJobStatus{}
	for _, run := range w.service.GetJob().GetRuns() {
		if run.GetScheduledAt() != nil {
			c.Status.LastScheduleTime = new(timeOf(run.GetScheduledAt()))
		}
		if run.GetState() == clusterpb.JobRun_STATE_COMPLETED {
			c.Status.LastSuccessfulTime = new(timeOf(run.GetEndedAt()))
		}
		if run.GetState() == clusterpb.JobRun_STATE_RUNNING {
			c.Status.Active = append(c.Status.Active, corev1.ObjectReference{
				APIVersion: batchv1.SchemeGroupVersion.String(), Kind: "Job", Namespace: c.Namespace,
				Name: names.Job(c.Name, run.GetNumber()), UID: w.runUID(run.GetNumber()),
			})
		}
	}
}

// expired reports whether Kubernetes would have deleted the Job of a CronJob's run: the run was replaced, or it is
// beyond the history limit for its outcome.
func (w *workload) expired(number uint64) bool {
	c, ok := w.owner.(*batchv1.CronJob)
	if !ok {
		return false
	}
	state, newer := job.Find(w.service.GetJob(), number).GetState(), int32(0)
	for _, run := range w.service.GetJob().GetRuns() {
		if run.GetNumber() > number && run.GetState() == state {
			newer++
		}
	}
	if state == clusterpb.JobRun_STATE_COMPLETED {
		return newer >= ptr.Deref(c.Spec.SuccessfulJobsHistoryLimit, newer+1)
	}
	if state == clusterpb.JobRun_STATE_FAILED {
		return newer >= ptr.Deref(c.Spec.FailedJobsHistoryLimit, newer+1)
	}
	return state != clusterpb.JobRun_STATE_RUNNING
}

// Runs returns a Job for each retained run of a stored CronJob.
func (s *State) Runs(c *batchv1.CronJob) []*batchv1.Job {
	return jobRenderer{s.workloads.of(Key{kinds.CronJobs, c.Namespace, c.Name})}.renderRuns(c)
}

// renderRuns returns a Job for each retained run of a CronJob.
func (w jobRenderer) renderRuns(c *batchv1.CronJob) (list []*batchv1.Job) {
	if w.workload == nil {
		return nil
	}
	for _, run := range w.service.GetJob().GetRuns() {
		if !w.expired(run.GetNumber()) {
			j := w.runJob(c, run)
			j.Status = w.runStatus(j, run)
			list = append(list, j)
		}
	}
	return list
}

// runJob returns the Job of a CronJob's run, without its status.
func (w jobRenderer) runJob(c *batchv1.CronJob, run *clusterpb.JobRun) *batchv1.Job {
	template, uid := &c.Spec.JobTemplate, w.runUID(run.GetNumber())
	j := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Name: names.Job(c.Name, run.GetNumber()), Namespace: c.Namespace, UID: uid, Generation: 1, CreationTimestamp: timeOf(run.GetStartedAt()),
			Labels: template.Labels, Annotations: template.Annotations, OwnerReferences: controlledBy(c),
		},
		Spec: *template.Spec.DeepCopy(),
	}
	j.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.ControllerUidLabel: string(uid)}}
	j.Spec.Template.Labels = w.runLabels(j.Spec.Template.Labels, run.GetNumber())
	kinds.Default(j)
	return j
}

func (w *workload) runUID(run uint64) types.UID {
	return derivedUID(string(w.owner.GetUID()), strconv.FormatUint(run, 10))
}

// runLabels adds the labels of a run's pods to those of the template.
func (w *workload) runLabels(labels map[string]string, run uint64) map[string]string {
	name, uid := names.Job(w.key.Name, run), string(w.runUID(run))
	return withEntries(labels, batchv1.JobNameLabel, name, "job-name", name, batchv1.ControllerUidLabel, uid, "controller-uid", uid)
}
