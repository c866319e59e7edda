// The page's state, and how it changes: by the URL, by the server's events, by searches for room, and by what-if.
import {applyChange, eventReader, formatView, parseView, tokenOf} from './logic.mjs';
import {nameOf, nextSearch, wanted, wayOf} from './room.mjs';

const noQuestion = {manifests: '', namespace: '', drain: ''};

export const state = {
  view: parseView(location.search),
  map: null,
  heard: Date.now(), // when the server last said anything
  lost: false, // whether the stream has failed since
  needsToken: false,
  newToken: false, // whether the viewer has just given a token, which the server has not accepted
  searches: new Map(), // for room, by the UIDs of pending pods
  searching: undefined, // the UID that is being asked about
  whatIf: {...noQuestion, ...JSON.parse(sessionStorage.getItem('question')), busy: false, answer: null, error: ''},
};

// changed has the page drawn anew.
export const changed = () => dispatchEvent(new Event('statechange'));

// go changes the view. Typing replaces the entry in the history that its first key made.
export function go(fields, typing = false) {
  const url = formatView({...state.view, ...fields});
  if (url === formatView(state.view)) return;
  history[typing && history.state?.typing ? 'replaceState' : 'pushState']({typing}, '', url);
  readURL();
}

// The token comes in the fragment, which no server is sent, and leaves the URL, so that a view can
// be passed on.
function readURL() {
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  if (token) {
    history.replaceState(null, '', location.pathname + location.search);
    signIn(token);
  }
  state.view = parseView(location.search);
  changed();
}

export function signIn(text) {
  const token = tokenOf(text);
  sessionStorage.setItem('token', token);
  state.newToken = Boolean(token);
  if (state.needsToken) follow();
}

const noAnswer = 'The map\'s server does not answer. Check that it still runs, and that you can reach it.';

async function request(path, options) {
  const token = sessionStorage.getItem('token');
  // No header could carry such a token.
  if (token && /[^ -~]/.test(token)) throw Object.assign(new Error('The token was refused.'), {status: 401});
  const response = await fetch('api/v1/' + path, {...options, headers: token ? {Authorization: 'Bearer ' + token} : {}}).catch(() => {
    throw new Error(noAnswer);
  });
  if (!response.ok) throw Object.assign(new Error(await response.text()), {status: response.status});
  return response;
}

// A server that works ends a what-if or a search after 30 seconds.
const answerMs = 45000;

async function requestJSON(path, options) {
  const signal = AbortSignal.timeout(answerMs);
  try {
    return await (await request(path, {...options, signal})).json();
  } catch (error) {
    throw signal.aborted ? new Error(noAnswer) : error;
  }
}

const silenceMs = 15000;

// readEvents reads one stream. EventSource could not send the token.
async function readEvents() {
  const silence = new AbortController();
  const take = eventReader((name, change) => {
    Object.assign(state, {map: applyChange(name === 'map' ? null : state.map, change), heard: Date.now(), lost: false, newToken: false});
    changed();
  });
  const inTime = promise => {
    const timer = setTimeout(() => silence.abort(), silenceMs);
    return promise.finally(() => clearTimeout(timer));
  };
  const reader = (await inTime(request('events', {signal: silence.signal}))).body.pipeThrough(new TextDecoderStream()).getReader();
  for (;;) {
    const {done, value} = await inTime(reader.read());
    if (done) return;
    take(value);
  }
}

async function follow() {
  state.needsToken = false;
  try {
    await readEvents();
  } catch (error) {
    Object.assign(state, {lost: true, needsToken: error.status === 401});
    changed();
  }
  if (!state.needsToken) setTimeout(follow, 1000);
}

export function start() {
  addEventListener('popstate', readURL);
  readURL();
  follow();
}

export const selectedPod = () => state.view.pod ? state.map.pending.find(pod => nameOf(pod) === state.view.pod) : undefined;

// markedWay is the way to make room for the selected pod that the map shows, if any.
export const markedWay = () => wayOf(state.view, state.searches.get(selectedPod()?.uid)?.advice, state.map);

// keepSearching asks about one pod at a time. It is called when the page is drawn, so not in a hidden tab.
export async function keepSearching() {
  const {view, map, searches} = state;
  if (!map || state.needsToken) return;
  const pods = wanted(view, map);
  for (const [uid, search] of searches) { // Nothing would renew these.
    if (search.changed !== map.changed && !pods.some(pod => pod.uid === uid)) searches.delete(uid);
  }
  const pod = !state.searching && !state.lost && nextSearch(pods, searches, map, Date.now());
  if (!pod) return;
  const search = {changed: map.changed, asked: Date.now()};
  state.searching = pod.uid;
  try {
    search.advice = await requestJSON(`pending/${encodeURIComponent(pod.namespace)}/${encodeURIComponent(pod.name)}`);
  } catch (error) {
    search.error = error.message;
  }
  searches.set(pod.uid, {...search, answered: Date.now()});
  state.searching = undefined;
  changed();
}

export function searchAgain(pod) {
  state.searches.delete(pod.uid);
  changed();
}

export function setWhatIf(fields) {
  Object.assign(state.whatIf, fields);
  changed();
}

// Only the answer to the last question is shown.
let lastQuestion = 0;

export function clearWhatIf() {
  lastQuestion++;
  sessionStorage.removeItem('question');
  setWhatIf({...noQuestion, busy: false, answer: null, error: ''});
}

// remember keeps a question for a reload. One that is too large for the browser's storage still replaces the last.
function remember(question) {
  try {
    sessionStorage.setItem('question', JSON.stringify(question));
  } catch {
    sessionStorage.removeItem('question');
  }
}

export async function askWhatIf(fields) {
  const question = ++lastQuestion;
  setWhatIf({...fields, busy: true, answer: null, error: ''});
  go({panel: 'what-if'});
  const {manifests, namespace, drain} = state.whatIf;
  const basis = {question: {manifests, namespace, drain}, changed: state.map?.changed, asked: Date.now()};
  remember(basis.question);
  const drained = drain.split(/[\s,]+/).filter(Boolean);
  const query = new URLSearchParams([['namespace', namespace], ...drained.map(node => ['drain', node])]);
  try {
    const answer = await requestJSON('what-if?' + query, {method: 'POST', body: manifests});
    if (question !== lastQuestion) return;
    setWhatIf({busy: false, answer: {...answer, ...basis, drained}});
  } catch (error) {
    if (question === lastQuestion) setWhatIf({busy: false, error: error.message});
  }
}
