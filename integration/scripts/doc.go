// Package scripts tells what users do on the command line and what they see,
// one story a file, on the in-process cluster and its fake clock.
//
// Each story begins with a manager m1, the workers w1 and w2, and the machine
// i1 that is in no cluster. w1 has two GPUs (gpu=2), w2 two disks (ssd=disk1 and
// ssd=disk2) and two GPUs that CDI describes; only w1 has /dev/kvm.
// Beside testscript's own commands there are:
//
//	muster [@NODE] STATUS ARGS...    run a command on m1, or another machine; with
//	                                 < FILE behind it, it reads that
//	image NAME [KEY=VALUE...]        say what tasks of an image do from now on:
//	                                 exit=STATUS after a second or after=DURATION,
//	                                 start=DURATION and stop=DURATION that they take
//	join NODE FILE                   join m1's cluster by the token in a file
//	use SERVICE CORES MIB [BYTES]    say what each of its tasks uses, and sends a second
//	pass DURATION                    let time pass
//	crash NODE                       cut the power of a machine
//	boot NODE                        start it again
//	api [@NODE] STATUS METHOD PATH [Header:value...] [BODY | < FILE]
//	                                 call the Engine API and print the body: JSON indented,
//	                                 frames as "stdout: ...". The headers go to stderr. With
//	                                 Upgrade:tcp, what follows the JSON of BODY is input
//	record ...                       as api, and compare with testdata/STORY.golden, where
//	                                 what differs from run to run is masked
//	pick VAR PATH                    set $VAR from the JSON last printed: 0.Version.Index
//
// Every task has said one line, "hello from NODE", a minute before one looks.
//
// What the README and the pages of docs/ show is tried here too. Each page is a
// story of its own, on the same cluster with two idle machines more, i2 and i3.
// Its blocks of commands begin with one of
//
//	```console          run on m1
//	```console NODE     run on another machine
//	```console NODE lost=OTHER
//	                    the same, after the power of another one is cut
//	```console real     not run, as it needs real machines; that muster has these
//	                    commands and flags, and make these targets, is checked
//
// A block that begins with "```LANGUAGE file=PATH" is written to that file for the
// "stack" commands after it.
//
// A command stands behind "$ " or "# ", and reads what a "printf TEXT |" before it
// writes; "> FILE" keeps its output for a later "< FILE".
// Two spaces and "#" begin a comment; "exit status N" in it says that the
// command fails. Output that is shown must be what the command prints, where "…"
// stands for any text and alone on a line for any lines. A token that is written
// MSTR-1-… is the one last printed, tasks of app:broken fail at once, and those of
// import:1.0 complete. Each task of the service storefront uses half a core and 64 MiB.
package scripts
