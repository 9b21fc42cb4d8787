//go:build unix

package command

import "os"

// enableANSI reports whether a terminal interprets escape sequences, such as cursor movement.
func enableANSI(env *Env, _ *os.File) bool { return supportsRedraw(env.Getenv("TERM")) }
