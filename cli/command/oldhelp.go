package command

// ExitHelp documents the statuses of commands that wait for a rollout.
//
// Deprecated: use [RolloutStatusHelp]. ExitHelp keeps the old text, because the value of a released constant
// must not change.
const ExitHelp = `Exit status:
    0  converged; with --detach, accepted
    1  failed
    2  a flag, an argument or a value is wrong; nothing was done
    3  the update failed and was rolled back
    4  the update failed and is paused
    5  not converged in time; the service goes on in the background
  130  interrupted; the service goes on in the background`

// DrainExitHelp documents the statuses of a command that waits for a drain.
//
// Deprecated: use [DrainStatusHelp].
const DrainExitHelp = `Exit status:
    0  changed; with --wait, no task is left on the node
    1  failed
    2  a flag, an argument or a value is wrong; nothing was done
    5  with --wait, not drained in time; the node keeps draining
  130  with --wait, interrupted; the node keeps draining`
