package health

import "slices"

// Action is what it takes to make a GPU healthy again. It is also the value of the health
// taint, so that a toleration can name it.
type Action string

// The actions, from the least severe to the worst. This is the order in which [Status]
// chooses among causes.
const (
	None        Action = ""
	RestartApp  Action = "restart-app"
	Unknown     Action = "unknown"
	Degraded    Action = "degraded"
	Probation   Action = "probation"
	Fabric      Action = "fabric"
	DrainP2P    Action = "drain-p2p"
	RecoverIMEX Action = "imex"
	DrainReset  Action = "drain-reset"
	Reset       Action = "reset"
	BusReset    Action = "bus-reset"
	Reboot      Action = "reboot"
	Lost        Action = "lost"
	Replace     Action = "replace"
)

// actions are all of them, from the least severe to the worst.
var actions = []struct {
	action Action
	// state is the state of a GPU that needs the action.
	state string
	// advice says what to do. It is empty where the reason says so already.
	advice string
}{
	{None, "Healthy", ""},
	{RestartApp, "Suspect", "restart the application if it has stopped working"},
	{Unknown, "Unknown", ""},
	{Degraded, "Degraded", "the GPU can still be used; reset it after its pods have finished"},
	{Probation, "Probation", "wait a minute: new claims can get the GPU again if it stays healthy"},
	{Fabric, "Fabric", "wait until the fabric manager has registered it; if that takes minutes, see the fabric manager's log"},
	{DrainP2P, "DrainP2P", "stop the pods that use this GPU together with other GPUs; the NVIDIA driver then reports whether the GPU needs further recovery"},
	{RecoverIMEX, "IMEXRecovery", "restart the IMEX domain that it belongs to"},
	{DrainReset, "ResetRequired", "reset the GPU after its pods have finished (apportion device release, then nvidia-smi --gpu-reset)"},
	{Reset, "ResetRequired", "stop the pods that use the GPU and reset it (apportion device release, then nvidia-smi --gpu-reset), or reboot the node"},
	{BusReset, "BusReset", "stop the pods that use the GPU and reset its PCI bus, or reboot the node"},
	{Reboot, "RebootRequired", "reboot the node"},
	{Lost, "Lost", ""},
	{Replace, "Failed", `have it examined or replaced; "apportion device clear" puts it back into use`},
}

// Actions are the values that a health taint can have, from the least severe to the
// worst.
func Actions() []Action {
	var all []Action
	for _, a := range actions[Degraded.severity():] {
		all = append(all, a.action)
	}
	return all
}

func (a Action) severity() int {
	for i := range actions {
		if actions[i].action == a {
			return i
		}
	}
	// A record from a newer version, which knows that something is wrong.
	return Reset.severity()
}

func (a Action) atLeast(b Action) bool { return a.severity() >= b.severity() }

// State is the state of a GPU that needs the action, such as "ResetRequired".
func (a Action) State() string { return actions[a.severity()].state }

// IsUnhealthy says whether pods that have the device should be told that it is unhealthy,
// rather than merely informed about it.
func (a Action) IsUnhealthy() bool { return a.atLeast(Fabric) }

// Advice says what to do. It is empty where only the cause can say it.
func (a Action) Advice() string { return actions[a.severity()].advice }

// NeedsRepair says whether somebody must reset, reboot or replace something.
func (a Action) NeedsRepair() bool { return a.isReset() || a == Replace }

// Worse is the more severe of two actions.
func Worse(a, b Action) Action {
	if b.atLeast(a) {
		return b
	}
	return a
}

// isReset says whether the cure is a reset of the GPU. Three of them for one cause in
// [strikesWithin] are enough.
func (a Action) isReset() bool {
	return slices.Contains([]Action{DrainReset, Reset, BusReset, Reboot, Lost}, a)
}
