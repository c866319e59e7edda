package gpu

// XidMeaning describes an Xid error in words, and is empty for one that has no description. What an
// error demands is for package health to say.
func XidMeaning(code int) string { return xidMeanings[code] }

// xidMeanings describe errors, after NVIDIA's Xid catalog and nverror.h of NVIDIA/open-gpu-kernel-modules.
var xidMeanings = map[int]string{
	0: "No Error", 13: "Graphics Engine Exception", 31: "GPU memory page fault", 43: "GPU stopped processing",
	45: "Preemptive cleanup", 46: "GPU stopped processing", 48: "Double Bit ECC Error", 62: "Internal micro-controller halt",
	63: "Row remapping event", 64: "Row remapping failure", 74: "NVLink error", 79: "GPU has fallen off the bus",
	92: "High single-bit ECC error rate", 94: "Contained ECC error", 95: "Uncontained ECC error", 109: "Context switch timeout",
	119: "GSP RPC timeout", 120: "GSP error", 140: "Unrecovered ECC error", 143: "GPU initialization failure",
	154: "GPU recovery action changed",

	110: "Security fault", 136: "NVLink training failed", 142: "Video encoder error", 151: "Key rotation failed",
	144: "NVLink error (SAW)", 145: "NVLink error (RLW)", 146: "NVLink error (TLW)", 147: "NVLink error (TREX)",
	148: "NVLink error (NVLPW)", 149: "NVLink error (NETIR)", 150: "NVLink error (MSE)", 155: "NVLink error raised by software",
	156: "Part of the GPU was retired", 158: "Fatal timeout in the GPU", 159: "CHI error that does not concern data",
	163: "Power smoothing is off", 164: "Power smoothing is nearly worn out", 165: "Power smoothing is worn out",
	166: "Secure NVLink error (NVLE)", 167: "Fatal timeout on PCIe", 168: "GPU has less memory than it should",
	169: "SEC2 processor halted", 170: "Secure NVLink error", 171: "DRAM error that cannot be corrected",
	172: "SRAM error that cannot be corrected", 173: "Chip-to-chip link failed", 174: "Process killed in a channel reset",
	175: "Error in the memory subsystem", 176: "Too many corrected PCIe errors", 182: "PCIe reset failed",
}
