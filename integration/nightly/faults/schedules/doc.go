// Package schedules is the fault injection suite for the in-process cluster. integration/FAULTS.md describes how to run it
// and what a seed determines. It has five kinds of random schedule.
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
// TestBulkBackupSchedules (backup_*_test.go) acts like the owner of a few stacks with databases. Each schedule ends with
// the loss of all nodes. A promise is a cell "changes since" that "backup status" has printed just before. The rules are:
//
//  1. After the guide's commands, a database has the rows that it had at the promised time, or at a later one. This
//     also holds for the loss of one node, and for a restore, a copy or a removed stack in a running cluster.
//  2. The recovered application can log in, and is not older than the schema, at the latest after the command that the
//     restore has printed. "stack rollback" undoes that command. Before the loss of all nodes, the status has announced
//     the mismatch of a deployed stack. A standby has no definition, so a failover only has to warn.
//  3. No restore chooses data that has failed its test, unless the owner names that backup.
//  4. Each restore prints an undo, which brings back every row.
//  5. After a successful backup or setup, the status gives a promise, unless the data was damaged.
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
