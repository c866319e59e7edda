// The panels beside the nodes.
import {html, nothing} from './third_party/lit-html.js';
import {age, amount, counted, exactly, freeWords, gibibytes, holdWords, isIdle, percent, plannedWords} from './logic.mjs';
import {askWhatIf, clearWhatIf, go, setWhatIf, state} from './state.mjs';
import {history} from './history.mjs';
import {answer, folded, lines, link, sentence, some, swatch} from './parts.mjs';
import {pending} from './pending.mjs';
import {nameOf, reservedWords} from './room.mjs';

export const panels = [
  {id: 'totals', title: 'Totals', draw: totals},
  {id: 'details', title: 'Details', draw: details},
  {id: 'pending', title: 'Pending', draw: pending},
  {id: 'what-if', title: 'What if', draw: whatIf},
];

const facts = all => html`<dl>${Object.entries(all).map(([name, value]) => value ? html`<dt>${name}</dt><dd>${value}</dd>` : nothing)}</dl>`;
const ago = since => since && age(since, Date.now()) + ' ago';

function table(title, sums, columns, name) {
  return html`
    <table>
      <tr><th>${title}</th>${columns.map(column => html`<th>${column === 'fragmented' ? 'gaps' : column}</th>`)}</tr>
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
    <h2>Node ${link(node.name, {q: exactly(node.name)})}</h2>
    ${facts({Pool: node.pool, Zone: node.zone, Type: node.instanceType, Driver: node.driverVersion, Stage: node.stage, Problem: node.problem && sentence(node.problem), Migration: node.migration, Closed: node.closed})}
    ${node.reserved ? reservation(node.reserved) : nothing}
    <button id="drain" @click=${() => ask({manifests: '', namespace: '', drain: node.name})}>What if it is drained?</button>`;
}

function reservation(reserved) {
  const until = reserved.until ? `, until ${new Date(reserved.until).toLocaleTimeString()} at the latest` : '';
  return html`<p class="note">It is ${reservedWords(reserved)}${until}. Preemption is making room here, and keeps other pods from it meanwhile.</p>`;
}

function gpuDetails(gpu) {
  const {utilization, memoryBytes} = state.map.usage[gpu.uuid] ?? {};
  return html`
    <h2>${gpu.name} <small>${gpu.state}</small></h2>
    ${gpu.emptying ? html`<p class="note">It is being emptied: it takes no new claims while <code>apportion defrag</code> moves its pods. That ends by itself.</p>` : nothing}
    ${gpu.note ? html`<p class="note">${sentence(gpu.note)}</p>` : nothing}
    ${facts({
      Product: gpu.product, UUID: gpu.uuid, Memory: gpu.memoryBytes && gibibytes(gpu.memoryBytes) + (gpu.free ? `, ${freeWords(gpu)} for claims` : ''),
      'In use': memoryBytes !== undefined && gibibytes(memoryBytes), Utilization: utilization !== undefined && percent(utilization),
      Health: gpu.health?.state, 'Only in': gpu.health?.partitions?.join(', '), Action: gpu.health?.action, Since: ago(gpu.health?.since),
      Cause: gpu.health?.cause && sentence(gpu.health.cause), Taints: gpu.taints?.join(', '),
    })}
    ${some(gpu.holds ?? [], hold => holder(hold, gpu))}`;
}

function holder(hold, gpu) {
  const {namespace} = hold;
  const jump = (text, key) => link(text, {lit: `${namespace}/${key}`, q: exactly(`${namespace}/${key}`)});
  return html`
    <div class="card">
      <h3>${swatch(namespace)}${holdWords(hold)}${isIdle(hold, gpu, state.map.usage) ? html` <small>idle</small>` : nothing}${hold.faulty ? html` <small class="error">faulty</small>` : nothing}</h3>
      ${!namespace ? html`<p>in use</p>` : facts({
        Namespace: link(namespace, {namespace}), Claim: jump(hold.claim, 'ResourceClaim/' + hold.claim), Request: hold.request, Since: ago(hold.since), UUID: hold.uuid,
      })}
      ${(hold.pods ?? []).map(pod => facts({
        Pod: html`${jump(pod.name, 'Pod/' + pod.name)} <small>${pod.state}</small>`, Containers: pod.containers?.join(', '), Workload: pod.workload && jump(pod.workload, pod.workload),
      }))}
    </div>`;
}

export async function takeFiles(files) {
  await ask({manifests: (await Promise.all([...files].map(file => file.text()))).join('\n---\n')});
}

// The button that asked is disabled or gone, so the verdict takes the focus. On a narrow screen it is
// below the panel's edge.
async function ask(fields = {}) {
  // A double click asks twice before the button is disabled.
  if (state.whatIf.busy && Object.entries(fields).every(([name, value]) => state.whatIf[name] === value)) return;
  const verdict = () => document.getElementById('verdict'), answered = askWhatIf(fields);
  requestAnimationFrame(() => verdict()?.focus());
  await answered;
  requestAnimationFrame(() => verdict()?.scrollIntoView({block: 'nearest'}));
}

const example = `apiVersion: v1
kind: Pod
metadata: {name: example}
spec:
  containers:
  - name: main
    image: ubuntu:24.04
    resources: {limits: {nvidia.com/gpu: 1}}
`;

// The button is gone afterwards, so the text takes the focus.
function showExample() {
  setWhatIf({manifests: example});
  document.querySelector('textarea').focus();
}

function whatIf() {
  const {manifests, namespace, drain, busy, answer: result, error} = state.whatIf;
  return html`
    <form @submit=${event => { event.preventDefault(); ask(); }} @input=${({target}) => setWhatIf({[target.name]: target.value})}>
      <label>Manifests: paste them, or drop files on the page
        <textarea name="manifests" rows="8" spellcheck="false" .value=${manifests}></textarea></label>
      <div class="row">
        <label>Their namespace <input name="namespace" placeholder="default" .value=${namespace}></label>
        <label>Nodes to drain <input name="drain" .value=${drain}></label>
      </div>
      <div class="row">
        <button id="simulate" class="primary" ?disabled=${busy}>Simulate</button>
        <button type="button" @click=${clearWhatIf}>Clear</button>
        ${manifests ? nothing : html`<button type="button" @click=${showExample}>Example</button>`}
        <small>Nothing is written to the cluster.</small>
      </div>
    </form>
    <p role="status" id="verdict" tabindex="-1" class=${error ? 'error' : ''}>${busy ? 'Planning…' : error || result?.summary}</p>
    ${result ? html`${outdated(result)}${outcome(result)}` : nothing}`;
}

function outdated({question, changed, asked}) {
  const edited = Object.entries(question).some(([field, value]) => state.whatIf[field] !== value);
  if (!edited && changed === state.map.changed) return nothing;
  return html`<p class="age outdated" role="status">This answer is from ${ago(asked)}, and ${edited ? 'the question' : 'the cluster'} has changed since. Simulate again.</p>`;
}

function outcome({plan, warnings, reasons, answers = [], pasted, overall}) {
  const devices = pod => (pod.claims ?? []).flatMap(claim => claim.devices).map(plannedWords);
  const words = kinds => [...new Set(kinds)].map(kind => `${kinds.filter(k => k === kind).length} × ${kind}`).join(', ');
  const pods = node => lines(node.pods.map(pod => pod.name ? html`${pod.namespace}/${pod.name} <small>${words(devices(pod))}</small>` : 'another pod'));
  const unanswered = answers.reduce((left, {alike = 0}) => left - 1 - alike, plan.notPlaced.length);
  const section = (title, all, draw) => all.length ? html`<h2>${title}</h2>${some(all, item => html`<div class="card">${draw(item)}</div>`)}` : nothing;
  const reason = pod => html`
    <h3>${nameOf(pod)} <small>${pod.alike ? `and ${counted(pod.alike, 'more pod')} like it` : nothing}</small></h3>
    ${answer(pod.text)}${reasons[nameOf(pod)] ? folded('Each place', lines(reasons[nameOf(pod)])) : nothing}`;
  const own = answers.filter(pod => pod.pasted), others = answers.filter(pod => !pod.pasted);
  return html`
    ${section('Would not fit', own, reason)}
    ${section('Not planned', plan.unplanned ?? [], object => html`<h3>${object.kind} ${object.namespace ? object.namespace + '/' : ''}${object.name}</h3>${lines([object.reason])}`)}
    ${(own.length || plan.unplanned?.length) && pasted?.length ? html`<h2>Would fit</h2>` : nothing}
    ${lines(pasted)}
    ${lines(warnings)}
    ${overall ? html`<h2>With the cluster's other pods</h2><p>${overall}</p>` : nothing}
    ${section('New nodes', plan.nodeClaims, node => html`<h3>${node.instanceType} <small>${node.labels?.['topology.kubernetes.io/zone']} price ${node.price ?? 'unknown'}</small></h3>${pods(node)}`)}
    ${section('On nodes that exist', plan.nodes, node => html`<h3>${link(node.name, {q: exactly(node.name)})}</h3>${pods(node)}`)}
    ${section(own.length ? 'Other pods that would not fit' : 'Would not fit', others, reason)}
    ${unanswered > 0 ? html`<p>and ${counted(unanswered, 'more pod')}</p>` : nothing}`;
}
