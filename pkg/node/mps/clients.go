package mps

import (
	"context"
	"strconv"
	"strings"
	"time"

	"k8s.io/klog/v2"
)

// clientsInterval is how often a daemon that is to end after its last client is asked for them.
// It announces neither their start nor their end.
const clientsInterval = time.Second

// mayHaveClients is false only if the daemon says that none of its servers has a client.
func (p *process) mayHaveClients(ctx context.Context) bool {
	servers, err := p.processes(ctx, "get_server_list")
	for _, server := range servers {
		var clients []string
		if clients, err = p.processes(ctx, "get_client_list "+server); err != nil {
			break
		}
		if len(clients) > 0 {
			return true
		}
	}
	if err != nil {
		klog.FromContext(ctx).V(2).Info("An MPS daemon does not say whether it has clients, and is kept", "gpu", p.gpu, "reason", err)
	}
	return err != nil
}

// processes returns the process IDs with which the daemon answers a command, one on each line.
func (l launcher) processes(ctx context.Context, command string) ([]string, error) {
	answer, err := l.tell(ctx, command)
	var pids []string
	for line := range strings.Lines(answer) {
		line = strings.TrimSpace(line)
		if _, notPID := strconv.ParseUint(line, 10, 32); notPID == nil {
			pids = append(pids, line)
		}
	}
	return pids, err
}
