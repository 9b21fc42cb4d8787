package services

import "github.com/muster/muster/internal/api/warning"

// settingNames are the Engine API's names for the settings in the managers' warnings.
var settingNames = warning.Names{
	warning.UpdateMonitor: "UpdateConfig.Monitor", warning.RollbackMonitor: "RollbackConfig.Monitor",
	warning.UpdateOrder: "UpdateConfig.Order", warning.RollbackOrder: "RollbackConfig.Order",
	warning.HealthInterval: "Healthcheck.Interval", warning.HealthRetries: "Healthcheck.Retries",
	warning.HostMode: "PublishMode host", warning.KeepImageVolumes: "a named volume",
	warning.Canary: "muster service update --update-canary", // the Engine API has no such setting
}
