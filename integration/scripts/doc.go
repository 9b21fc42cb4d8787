// Package scripts tests CLI commands and their output, one scenario per file, on the in-process
// cluster with its fake clock.
//
// Each scenario starts with a manager m1, the workers w1 and w2, and the host i1, which is not in a
// cluster. w1 has two GPUs (gpu=2). w2 has two disks (ssd=disk1 and ssd=disk2) and two GPUs that
// CDI describes. Only w1 has /dev/kvm. These commands are available in addition to testscript's
// own:
//
//	muster [@NODE] STATUS ARGS...    run a command on m1 or another node; a trailing
//	                                 < FILE supplies its input
//	image NAME [KEY=VALUE...]        set the behavior of an image's tasks from now on:
//	                                 exit=STATUS after a second or after=DURATION,
//	                                 start=DURATION and stop=DURATION as delays,
//	                                 reject=TEXT as an error before the start
//	join NODE FILE                   join m1's cluster with the token in a file
//	use SERVICE CORES MIB [BYTES]    set each task's usage, and its bytes sent per second
//	pass DURATION                    let time pass
//	crash NODE                       power off a node
//	boot NODE                        start it again
//	api [@NODE] STATUS METHOD PATH [Header:value...] [BODY | < FILE]
//	                                 call the Engine API and print the body: JSON indented,
//	                                 frames as "stdout: ...". The headers go to stderr. With
//	                                 Upgrade:tcp, the text after the JSON of BODY is input
//	record ...                       like api, and compare with testdata/STORY.golden, with
//	                                 values that vary between runs masked
//	pick VAR PATH                    set $VAR from the JSON last printed: 0.Version.Index
//
// Every task has one log line, "hello from NODE", dated a minute before it is read.
//
// The examples in the README and docs/ are tested here too. Each page is a separate scenario, on
// the same cluster with two more idle hosts, i2 and i3. Its command blocks start with one of
//
//	```console          run on m1
//	```console NODE     run on another node
//	```console NODE lost=OTHER
//	                    the same, after OTHER is powered off
//	```console real     not run, because it needs real hosts; the test checks only that
//	                    the muster commands and flags and the make targets exist,
//	                    apart from the flags of the helper programs
//	```console real test=NAME
//	                    the same, and the named test on real nodes runs the block. For a
//	                    new guide, add the page to TestGuides, which interrupts a command
//	                    whose comment says "until Ctrl-C"
//
// The first block of each guide must be one that a test runs.
//
// TestProduction in integration/nightly/install runs every block of the production guide, on a client with empty servers.
//
// The line "<!-- new cluster -->" starts another scenario on the same page.
//
// A block that starts with "```LANGUAGE file=PATH" is written to that file for the "stack" commands
// after it. A block for /etc/muster/daemon.yaml is checked against the daemon's options.
//
// A command follows "$ " or "# ". A preceding "printf TEXT |" supplies its input, and "> FILE"
// saves its output for a later "< FILE". Two spaces and "#" start a comment; "exit status N" in the
// comment means that the command fails. The output shown must match the command's output. "…"
// matches any text, or any lines if it is alone on a line. A token written as MSTR-1-… is the last
// token printed. Tasks of app:broken fail immediately. Those of import:1.0 complete, and so does
// shop_migrate with app:1.0. Each task of the service storefront uses half a core and 64 MiB.
package scripts
