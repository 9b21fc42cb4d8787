package command

import (
	"os"

	"golang.org/x/sys/windows"
)

// enableANSI makes a console interpret escape sequences, and reports whether it does. TERM is
// usually unset on Windows.
func enableANSI(env *Env, console *os.File) bool {
	var mode uint32
	handle := windows.Handle(console.Fd())
	return env.Getenv("TERM") != "dumb" && windows.GetConsoleMode(handle, &mode) == nil &&
		windows.SetConsoleMode(handle, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
