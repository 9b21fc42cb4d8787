package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/muster/muster/gateway/kube/internal/kinds"
	"github.com/muster/muster/gateway/kube/internal/kubetest"
	"github.com/muster/muster/gateway/kube/internal/translate/names"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
)

func TestHistoryLimitsApplyToManualJobs(t *testing.T) {
	const batch = "/apis/batch/v1/namespaces/default/"
	run(t, func(c apiClient) {
		finish := func(resource, name string, state clusterpb.JobRun_State) {
			time.Sleep(time.Second)
			c.change(func(d *fakeDaemon) {
				runs := []*clusterpb.JobRun{{Number: 1, State: state, StartedAt: timestamppb.Now()}}
				d.services[names.Service("default", resource, name)].Job = &clusterpb.JobStatus{Runs: runs}
			})
		}
		expect := func(want string) {
			awaitJanitor()
			var got []string
			for _, j := range decode[batchv1.JobList](t, c.expect("GET "+batch+"jobs", "", 200)).Items {
				got = append(got, j.Name)
			}
			kubetest.Equal(t, "jobs", strings.Join(got, " "), want)
		}
		manifest := kubetest.Manifest(t, kinds.CronJobs, "spec: {successfulJobsHistoryLimit: 2, failedJobsHistoryLimit: 1}")
		uid := string(decode[batchv1.CronJob](t, c.expect("POST "+batch+"cronjobs", manifest, 201)).UID)
		for _, j := range []struct {
			name, owner string
			state       clusterpb.JobRun_State
		}{
			{"active", uid, clusterpb.JobRun_STATE_RUNNING},
			{"foreign", "other", job.Completed},
			{"ok3", uid, job.Completed},
			{"bad2", uid, job.Failed},
			{"ok2", uid, job.Completed},
			{"bad1", uid, job.Failed},
			{"ok1", uid, job.Completed},
		} {
			owner := fmt.Sprintf("ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: web, uid: %s, controller: true}]", j.owner)
			c.expect("POST "+batch+"jobs", kubetest.Manifest(t, kinds.Jobs, "metadata: {name: "+j.name+", "+owner+"}"), 201)
			finish(kinds.Jobs, j.name, j.state)
		}
		expect("active bad1 foreign ok1 ok2")
		finish(kinds.CronJobs, "web", job.Completed)
		expect("active bad1 foreign ok1 web-1")
	})
}
