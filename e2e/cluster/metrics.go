package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// MetricsToken waits for the token with which a scraper gets names.
func (c *Cluster) MetricsToken(ctx context.Context) (token string, _ error) {
	client, err := c.client()
	if err != nil {
		return "", err
	}
	err = Eventually(ctx, "the Secret has a token", func(ctx context.Context) (bool, error) {
		secret, err := client.CoreV1().Secrets(DriverNamespace).Get(ctx, DriverRelease+"-metrics-token", metav1.GetOptions{})
		if err == nil {
			token = string(secret.Data["token"])
		}
		return token != "", err
	})
	return token, err
}

// Scrape reads the metrics of one of the driver's pods with the token. They have no names until the kubelet
// has given the token to the pod too, which can take 90 seconds after an installation.
func (c *Cluster) Scrape(ctx context.Context, podName, port string) (string, error) {
	token, err := c.MetricsToken(ctx)
	if err != nil {
		return "", err
	}
	client, err := c.client()
	if err != nil {
		return "", err
	}
	pod, err := client.CoreV1().Pods(DriverNamespace).Get(ctx, podName, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("scrape: %w", err)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(pod.Status.PodIP, port)+"/metrics", nil)
	if err != nil {
		return "", fmt.Errorf("scrape: %w", err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute} // No proxy knows the pod.
	response, err := direct.Do(request)
	if err != nil {
		return "", fmt.Errorf("scrape: %w", err)
	}
	text, err := io.ReadAll(response.Body)
	return string(text), errors.Join(err, response.Body.Close())
}
