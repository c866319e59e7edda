// The panels beside the nodes.
import {html, nothing} from './third_party/lit-html.js';
import {age, amount, contains, counted, gibibytes, holdWords, lookOf, percent, plannedWords} from './logic.mjs';
import {askWhatIf, clearWhatIf, go, setWhatIf, state} from './state.mjs';
import {history} from './history.mjs';

export const panels = [
  {id: 'totals', title: 'Totals', draw: totals},
  {id: 'details', title: 'Details', draw: details},
  {id: 'pending', title: 'Pending', draw: pending},
  {id: 'what-if', title: 'What if', draw: whatIf},
];

const link = (text, fields) => html`<button class="link" @click=${() => go(fields)}>${text}</button>`;
const swatch = namespace => html`<i class="swatch ${lookOf(namespace)}"></i>`;
const lines = (all = []) => all.length ? html`<ul>${all.map(line => html`<li>${line}</li>`)}</ul>` : nothing;
const facts = all => html`<dl>${Object.entries(all).map(([name, value]) => value ? html`<dt>${name}</dt><dd>${value}</dd>` : nothing)}</dl>`;
const ago = since => since && age(since, Date.now()) + ' ago';

const mostItems = 200;
const some = (all, draw) => html`${all.slice(0, mostItems).map(draw)}${all.length > mostItems ? html`<p>and ${amount(all.length - mostItems)} more</p>` : nothing}`;

function table(title, sums, columns, name) {
  return html`
    <table>
      <tr><th>${title}</th>${columns.map(column => html`<th>${column}</th>`)}</tr>
      ${sums.map(sum => html`<tr><td>${name(sum.name)}</td>${columns.map(column => html`<td>${amount(sum[column])}</td>`)}</tr>`)}
    </table>`;
}

function totals() {
  const {namespaces, products} = state.map.totals, measured = Object.keys(state.map.usage).length > 0;
  return html`
    <h2>The last hour</h2>${history(state.map.history)}
    ${table('Product', products, ['used', 'free', 'fragmented', 'broken'], product => product ? link(product.replace('NVIDIA ', ''), {product}) : 'unknown')}
    ${table('Namespace', namespaces, measured ? ['used', 'idle'] : ['used'], namespace => html`${swatch(namespace)}${namespace ? link(namespace, {namespace}) : 'others'}`)}`;
}

function details() {
  const node = state.map.nodes.get(state.view.node);
  if (!node) return html`<p class="empty">Select a GPU or a node.</p>`;
  const gpu = node.gpus.find(gpu => gpu.name === state.view.gpu);
  return html`
    ${gpu ? gpuDetails(gpu) : nothing}
    <h2>Node ${link(node.name, {q: node.name})}</h2>
    ${facts({Pool: node.pool, Zone: node.zone, Type: node.instanceType, Driver: node.driverVersion, Stage: node.stage, Problem: node.problem, Migration: node.migration, Closed: node.closed})}
    <button id="drain" @click=${() => askWhatIf({drain: node.name})}>What if it is drained?</button>`;
}

function gpuDetails(gpu) {
  const {utilization, memoryBytes} = state.map.usage[gpu.uuid] ?? {};
  return html`
    <h2>${gpu.name} <small>${gpu.state}</small></h2>
    ${facts({
      Product: gpu.product, UUID: gpu.uuid, Memory: gpu.memoryBytes && gibibytes(gpu.memoryBytes) + (gpu.free ? `, ${percent(gpu.free)} free for claims` : ''),
      'In use': memoryBytes !== undefined && gibibytes(memoryBytes), Utilization: utilization !== undefined && percent(utilization),
      Health: gpu.health?.state, Action: gpu.health?.action, Since: ago(gpu.health?.since), Cause: gpu.health?.cause, Taints: gpu.taints?.join(', '),
    })}
    ${some(gpu.holds ?? [], holder)}`;
}

function holder(hold) {
  const {namespace} = hold;
  const jump = (text, key) => link(text, {lit: `${namespace}/${key}`, q: `${namespace}/${key}`});
  return html`
    <div class="card">
      <h3>${swatch(namespace)}${holdWords(hold)}</h3>
      ${!namespace ? html`<p>in use</p>` : facts({
        Namespace: link(namespace, {namespace}), Claim: jump(hold.claim, 'ResourceClaim/' + hold.claim), Request: hold.request, Since: ago(hold.since), UUID: hold.uuid,
      })}
      ${(hold.pods ?? []).map(pod => facts({
        Pod: html`${jump(pod.name, 'Pod/' + pod.name)} <small>${pod.state}</small>`, Containers: pod.containers?.join(', '), Workload: pod.workload && jump(pod.workload, pod.workload),
      }))}
    </div>`;
}

function pending() {
  const {view, map} = state;
  const pods = map.pending.filter(pod => (!view.namespace || pod.namespace === view.namespace) && contains(view.q, [pod.namespace + '/' + pod.name]));
  const others = map.totals.pending - pods.length;
  return html`
    <h2>${counted(pods.length, 'pending pod')} <small>${others ? `and ${others} not shown` : nothing}</small></h2>
    ${some(pods, ({namespace, name, since, why}) => html`
      <div class="card">
        <h3>${swatch(namespace)}${namespace}/${name} <small>for ${age(since, Date.now())}</small></h3>
        <p>${why && why.pod !== name ? 'As another replica:' : nothing} ${why?.summary ?? 'Working out why…'}</p>
        ${lines(why?.nodes)}
        ${why?.instanceTypes ? html`<details><summary>On new nodes</summary>${lines(why.instanceTypes)}</details>` : nothing}
      </div>`)}`;
}

export async function takeFiles(files) {
  askWhatIf({manifests: (await Promise.all([...files].map(file => file.text()))).join('\n---\n')});
}

function whatIf() {
  const {manifests, namespace, drain, busy, answer, error} = state.whatIf;
  return html`
    <form @submit=${event => { event.preventDefault(); askWhatIf(); }} @input=${({target}) => setWhatIf({[target.name]: target.value})}>
      <label>Manifests: paste them, or drop files on the page
        <textarea name="manifests" rows="8" spellcheck="false" .value=${manifests}></textarea></label>
      <div class="row">
        <label>Their namespace <input name="namespace" placeholder="default" .value=${namespace}></label>
        <label>Nodes to drain <input name="drain" .value=${drain}></label>
      </div>
      <div class="row">
        <button id="simulate" class="primary" ?disabled=${busy}>Simulate</button>
        <button type="button" @click=${clearWhatIf}>Clear</button>
        <small>Nothing is written to the cluster.</small>
      </div>
    </form>
    <p role="status" id="verdict" class=${error ? 'error' : ''}>${busy ? 'Planning…' : error || answer?.summary}</p>
    ${answer ? outcome(answer) : nothing}`;
}

function outcome({plan, warnings, reasons}) {
  const devices = pod => (pod.claims ?? []).flatMap(claim => claim.devices).map(plannedWords);
  const words = kinds => [...new Set(kinds)].map(kind => `${kinds.filter(k => k === kind).length} × ${kind}`).join(', ');
  const pods = node => lines(node.pods.map(pod => pod.name ? html`${pod.namespace}/${pod.name} <small>${words(devices(pod))}</small>` : 'another pod'));
  const section = (title, all, draw) => all.length ? html`<h2>${title}</h2>${some(all, item => html`<div class="card">${draw(item)}</div>`)}` : nothing;
  return html`
    ${lines(warnings)}
    ${section('Not planned', plan.unplanned ?? [], object => html`<h3>${object.kind} ${object.namespace ? object.namespace + '/' : ''}${object.name}</h3>${lines([object.reason])}`)}
    ${section('New nodes', plan.nodeClaims, node => html`<h3>${node.instanceType} <small>${node.labels?.['topology.kubernetes.io/zone']} price ${node.price ?? 'unknown'}</small></h3>${pods(node)}`)}
    ${section('On nodes that exist', plan.nodes, node => html`<h3>${link(node.name, {q: node.name})}</h3>${pods(node)}`)}
    ${section('Would not fit', plan.notPlaced, pod => html`<h3>${pod.namespace}/${pod.name}</h3>${lines(reasons[pod.namespace + '/' + pod.name] ?? ['as ' + pod.like])}`)}`;
}
