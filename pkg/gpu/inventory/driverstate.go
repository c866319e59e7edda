package inventory

// DriverUsable says whether claims can use the driver now.
func DriverUsable(node Node) bool { return node.Problem == "" && !DriverChanging(node) }

// DriverChanging is true in four cases: the driver is released, its versions differ, NVML has hung since
// the start, or the first reading has not ended. The GPUs are withheld until it ends. Only the
// functions of this file tell the cases apart.
func DriverChanging(node Node) bool { return node.Changing != "" }

// IsRepeated says whether the reading only repeats the last one in which NVML could be used.
func IsRepeated(node Node) bool { return DriverChanging(node) && !node.VersionsDiffer }

// GPUsUnknown says whether this process has had no chance to read the GPUs.
func GPUsUnknown(node Node) bool { return DriverChanging(node) && len(node.GPUs) == 0 }
