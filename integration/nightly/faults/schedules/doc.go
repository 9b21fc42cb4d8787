// Package schedules is the fault injection suite for the in-process cluster. integration/FAULTS.md describes how to run it
// and what a seed determines. It has four kinds of random schedule.
//
// TestSchedules and TestSchedulesWithDatabase inject faults into processes, disks, links and clocks while clients read
// and write, and check that the responses are linearizable. Some faults last about as long as a node's lease, and must
// not cost a service that starts slowly its last serving task.
//
// TestBulkStackSchedules (shop_*test.go) disturbs the image updates and deploys of a stack. It checks the stack's rows,
// its versions, and the order of migrations and code.
//
// TestBulkOperatorSchedules (operator_*_test.go) acts like the operator of a website and a database: it deploys good and
// bad releases, loses and adds nodes, takes snapshots and backups, fails over, restores, and lets months pass. After each
// step it checks five rules, through commands, the API and clients only:
//
//  1. If a command succeeded, what it requested is true: that version serves through every node, that backup restores,
//     and that standby can take over.
//  2. If clients cannot use a service for a minute, a finding names it. If nothing is broken, there is no error. A
//     notification with the status "ended" means that the subject works.
//  3. Every acknowledged row is in a copy that muster lists, unless a command or a setting gave it up. A volume has one
//     writer, on either side of a partition.
//  4. A client that follows events, and resumes through any manager, ends with the same objects as a list.
//  5. A service with guards serves and finishes its rollouts whenever its twin without guards does. A port on which one
//     of its tasks listens has an endpoint that listens. One command overrides a guard.
//
// A failure prints its history as commands, after reruns have removed the steps that do not matter. The test also fails
// if it never reaches an action or a marked branch. The variable knownFaults lists the violations that are tolerated.
//
// To cover a new feature, add an action that runs its command and records the expected result in the operator.
//
// TestBulkFailoverSchedules (failover_*_test.go) runs a database with an automatic failover, next to twins
// without the setting. Its rules are:
//
//  1. The database accepts writes whenever the twin on its node does, except while its volume moves or fails over, or
//     while an unplanned fault cuts the node off from every grantor and a failover could follow.
//  2. Two servers never accept writes at the same time.
//  3. Planned work loses no acknowledged row, and neither does a failover whose target reaches the source. Any other
//     failover loses at most the standby's maximum age.
//  4. Unless a finding has reported an obstacle, the database leaves a node that is lost, drained or shut down.
package schedules
