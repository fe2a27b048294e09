package guard

// RestartPermit is a file in the run directory while guard may restart the machine. The agent of GFS2 mounts only then.
const RestartPermit = "guard.may-restart"
