package inventory

// DriverUsable says whether claims can use the driver now.
func DriverUsable(node Node) bool { return node.Problem == "" && !DriverChanging(node) }

// DriverChanging is true in all four cases. The GPUs are withheld until it ends.
func DriverChanging(node Node) bool { return node.Changing != "" }

// IsRepeated says whether the reading only repeats the last one in which NVML could be used.
func IsRepeated(node Node) bool { return DriverChanging(node) && !node.VersionsDiffer }

// GPUsUnknown says whether this process has had no chance to read the GPUs.
func GPUsUnknown(node Node) bool { return DriverChanging(node) && len(node.GPUs) == 0 }
