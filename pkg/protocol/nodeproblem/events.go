package nodeproblem

// UnprepareFailed is the reason of the kubelet plugin's Event about a claim that it cannot unprepare.
// The kubelet writes no Event for that.
const UnprepareFailed = "UnprepareFailed"
