package validation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for managers without a zone database

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// maxCronJobName leaves room in a DNS label for the suffix of a run.
const maxCronJobName = 52

// JobLabels returns the labels that the server generates for the pods of a Job without a manual selector.
func JobLabels(j *batchv1.Job) map[string]string {
	return map[string]string{
		batchv1.ControllerUidLabel: string(j.UID), "controller-uid": string(j.UID),
		batchv1.JobNameLabel: j.Name, "job-name": j.Name,
	}
}

func job(r *report, path *field.Path, j *batchv1.Job) {
	if !isTrue(j.Spec.ManualSelector) {
		want, labels := JobLabels(j), j.Spec.Template.Labels
		for _, key := range slices.Sorted(maps.Keys(want)) {
			invalidIf(r, labels[key] != want[key], path.Child("template", "metadata", "labels").Key(key), labels, fmt.Sprintf("must be '%s'", want[key]))
		}
	}
	jobSpec(r, path, &j.Spec)
	selects(r, path, j.Spec.Selector, &j.Spec.Template)
}

func jobSpec(r *report, path *field.Path, spec *batchv1.JobSpec) {
	nonNegative(r, path.Child("parallelism"), spec.Parallelism)
	nonNegative(r, path.Child("completions"), spec.Completions)
	nonNegative(r, path.Child("activeDeadlineSeconds"), spec.ActiveDeadlineSeconds)
	nonNegative(r, path.Child("backoffLimit"), spec.BackoffLimit)
	nonNegative(r, path.Child("ttlSecondsAfterFinished"), spec.TTLSecondsAfterFinished)
	nonNegative(r, path.Child("backoffLimitPerIndex"), spec.BackoffLimitPerIndex)
	optionalOneOf(r, path.Child("completionMode"), spec.CompletionMode, batchv1.NonIndexedCompletion, batchv1.IndexedCompletion)
	if mode := spec.CompletionMode; mode != nil && *mode == batchv1.IndexedCompletion {
		r.require(spec.Completions != nil, path.Child("completions"), "when completion mode is Indexed")
	}
	optionalOneOf(r, path.Child("podReplacementPolicy"), spec.PodReplacementPolicy, batchv1.Failed, batchv1.TerminatingOrFailed)
	jobPolicies(r, path, spec)
	podTemplate(r, path.Child("template"), &spec.Template)
	r.require(spec.Template.Spec.RestartPolicy != corev1.RestartPolicyAlways, path.Child("template", "spec", "restartPolicy"),
		`valid values: "OnFailure", "Never"`)
}

func cronJob(r *report, path *field.Path, c *batchv1.CronJob) {
	spec := &c.Spec
	if strings.Contains(spec.Schedule, "TZ") {
		invalid(r, path.Child("schedule"), spec.Schedule, "cannot use TZ or CRON_TZ in schedule, use timeZone field instead")
	} else if r.require(spec.Schedule != "", path.Child("schedule"), "") {
		if _, err := cron.ParseStandard(spec.Schedule); err != nil {
			invalid(r, path.Child("schedule"), spec.Schedule, err.Error())
		}
	}
	nonNegative(r, path.Child("startingDeadlineSeconds"), spec.StartingDeadlineSeconds)
	if spec.TimeZone != nil {
		optional(r, path.Child("timeZone"), *spec.TimeZone, timeZone)
		invalidIf(r, *spec.TimeZone == "", path.Child("timeZone"), "", "timeZone must be nil or non-empty string")
	}
	oneOf(r, path.Child("concurrencyPolicy"), spec.ConcurrencyPolicy, batchv1.AllowConcurrent, batchv1.ForbidConcurrent, batchv1.ReplaceConcurrent)
	template, at := &spec.JobTemplate.Spec, path.Child("jobTemplate", "spec")
	jobSpec(r, at, template)
	invalidIf(r, template.Selector != nil, at.Child("selector"), template.Selector, "`selector` will be auto-generated")
	r.forbidIf(isTrue(template.ManualSelector), at.Child("manualSelector"), "the selector of a CronJob's Jobs is always generated")
	nonNegative(r, path.Child("successfulJobsHistoryLimit"), spec.SuccessfulJobsHistoryLimit)
	nonNegative(r, path.Child("failedJobsHistoryLimit"), spec.FailedJobsHistoryLimit)
	invalidIf(r, len(c.Name) > maxCronJobName, field.NewPath("metadata", "name"), c.Name, fmt.Sprintf("must be no more than %d characters", maxCronJobName))
}

func timeZone(name string) []string {
	if strings.EqualFold(name, "Local") {
		return []string{"timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"}
	}
	if _, err := time.LoadLocation(name); err != nil {
		return []string{err.Error()}
	}
	return nil
}
