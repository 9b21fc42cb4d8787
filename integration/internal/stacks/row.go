package stacks

import (
	"fmt"
	"strings"
)

// The documented exit statuses of a deploy that has failed.
const (
	exitFailed     = 1
	exitRolledBack = 3
	exitPaused     = 4
)

// Row is one release of a running stack.
type Row struct {
	Changes Change
	Fails   Fault
	// RollsBack selects the failure action "rollback" instead of "pause" for all services.
	RollsBack bool
	// Scales adds and removes replicas after the deploy has failed.
	Scales    bool
	Meanwhile Interruption
}

// Change is a set of edits to the Compose file.
type Change int

// The edits.
const (
	// Code is the image of the API, the worker and the migration.
	Code Change = 1 << iota
	// Database is a variable of Postgres.
	Database
	// Proxy is the configuration file of nginx.
	Proxy
	// Shared is a variable of all services except the proxy, as from a common env_file.
	Shared
)

// Fault is a defect of one service's new version. The zero value is a good release.
type Fault struct{ part, kind string }

// The faults.
var (
	MigrationFails  = Fault{migrate, "crash"}
	APICrashes      = Fault{api, "crash"}
	APIReturns500   = Fault{api, "500"}
	APIOnLocalhost  = Fault{api, "localhost"}
	WorkerCrashes   = Fault{worker, "crash"}
	DatabaseCrashes = Fault{db, "crash"}
)

// Interruption is an event during a row's deploy.
type Interruption string

// The interruptions. The second deploy has the next version of the code. It also has the row's fault, except for
// FixDuringMigration, where the first deploy has it.
const (
	DeployAtOnce          Interruption = "simultaneous deploy"
	DeployDuringMigration Interruption = "deploy during migration"
	FixDuringMigration    Interruption = "fix during migration"
	DeployDuringRollout   Interruption = "deploy during rollout"

	LeaderCrashDuringMigration  Interruption = "leader crash during migration"
	LeaderCrashDuringRollout    Interruption = "leader crash during rollout"
	LeaderPowerCutDuringRollout Interruption = "leader power cut during rollout"
)

// name returns the name of the row's subtest, such as "code,db:api-500:rollback".
func (r Row) name() string {
	var changes []string
	for i, name := range []string{"code", "db", "proxy", "shared"} {
		if r.Changes&(1<<i) != 0 {
			changes = append(changes, name)
		}
	}
	name := strings.Join(changes, ",") + ":good"
	if r.Fails != (Fault{}) {
		name = fmt.Sprintf("%s:%s-%s", strings.Join(changes, ","), r.Fails.part, r.Fails.kind)
	}
	return strings.TrimSuffix(name+":"+r.failureAction()+":"+string(r.Meanwhile), ":")
}

func (r Row) failureAction() string {
	if r.RollsBack {
		return "rollback"
	}
	return "pause"
}

// release returns the version of the Compose file that the row deploys.
func (r Row) release() release {
	number := func(c Change) int {
		if r.Changes&c != 0 {
			return 2
		}
		return 1
	}
	return release{code: number(Code), database: number(Database), proxy: number(Proxy), shared: number(Shared), fault: r.Fails}
}

// statuses returns the valid exit statuses of a deploy with the given fault. A failed job is not rolled back.
func (r Row) statuses(fault Fault) []int {
	switch {
	case fault == Fault{}:
		return []int{0}
	case fault == MigrationFails:
		return []int{exitFailed}
	case r.RollsBack:
		return []int{exitRolledBack}
	}
	return []int{exitFailed, exitPaused}
}
