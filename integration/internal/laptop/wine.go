package laptop

import (
	"strings"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/programs"
)

// wineScript runs the Windows client. It waits for Wine's server, which must not outlive the command's mounts.
const wineScript = `#!/bin/sh
unset TMPDIR # Debian's Wine aborts if it is set
export WINEPREFIX=LAPTOP/wine WINEDEBUG=-all WINEDLLOVERRIDES=mscoree,mshtml= WINEPATH='C:\users\nobody\go\bin'
export SSH_KEYS=Z:LAPTOP DOCKER_CONFIG=Z:LAPTOP/home/.docker
/usr/lib/wine/wine64 muster.exe "$@"
status=$?
/usr/lib/wine/wineserver64 --wait
exit $status
`

// windowsPrefixScript copies the programs of the directory $BIN into the layout that tools/build writes on Windows.
const windowsPrefixScript = `prefix=wine/drive_c/users/nobody/go; servers=$prefix/$SERVERS; mkdir -p $prefix/bin $servers
cp "$BIN"/windows-amd64/muster.exe "$BIN"/tools/ssh.exe $prefix/bin; cp "$BIN"/windows-amd64/muster-*.exe $prefix/lib/muster
for program in $PROGRAMS; do cp "$BIN"/$program $servers; done
"$BIN"/muster --version | cut -d' ' -f3 >$servers/version
chown -R 65534 wine; rm bin/go bin/git bin/ssh`

// UseWindows runs muster under Wine, with a stand-in for ssh. It installs the programs that the Makefile has built, and
// skips the manual's build command, because Go is very slow under Wine.
func (l *Laptop) UseWindows() {
	l.t.Helper()
	// Wine comes with the libraries of its own distribution.
	l.mount = `mount --bind "` + needs.Cached(l.t, "wine/usr") + `" /usr`
	l.Must(windowsPrefixScript, "BIN="+needs.Runtime(l.t, "windows-amd64/muster.exe", "tools/ssh.exe"), "SERVERS="+programs.ServerDir("amd64"),
		"PROGRAMS="+strings.Join(append(programs.Lib(), programs.Muster), " "))
	l.write("bin/muster", []byte(strings.ReplaceAll(wineScript, "LAPTOP", l.Laptop)))
	l.replacements = append([]string{programs.BuildCommand, "true"}, l.replacements...)
}
