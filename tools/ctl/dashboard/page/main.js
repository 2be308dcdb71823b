// Fetches status.json again and again, and shows it.
import {eventEntry, findingEntry, jobEntry, nodeCards, summaryTiles, taskEntry} from './cards.js';
import {badge, byId, element, patch} from './dom.js';
import {ago, bytesPerSecond, microseconds, perSecond} from './format.js';
import {clusterHealth} from './health.js';
import {quotaTable, showInventory} from './inventory.js';
import {Plot} from './plot.js';

const POLL_MS = 2000;
const STALE_MS = 15000;  // older knowledge is greyed out

const volumeChoice = /** @type {HTMLSelectElement} */ (byId('volume'));
const brickFilter = /** @type {HTMLInputElement} */ (byId('filter'));
const plots = [
  new Plot(byId('throughput'), bytesPerSecond, [
    {label: 'read', field: 'read_bytes_per_s', tone: 'accent'},
    {label: 'written', field: 'written_bytes_per_s', tone: 'second'},
  ], {binary: true}),
  new Plot(byId('operations'), perSecond, [{label: 'total', field: 'ops_per_s', tone: 'accent'}]),
  new Plot(byId('latency'), microseconds, [{label: 'mean', field: 'latency_us', tone: 'accent'}]),
];

/** @type {{status: Status, volume: string, timeMs: number} | null} */
let received = null;
let fetchError = '';

/** @param {{age_ms: number | null}} part of the last status */
const ageOf = (part) => received && part.age_ms !== null ? part.age_ms + Date.now() - received.timeMs : Infinity;

/** @type {(verb: string, polled: Polled<unknown>) => string} */
const ageText = (verb, polled) => polled.value ? `${verb} ${ago(ageOf(polled))}` : '';

/** @type {(tone: Tone, ...sentences: string[]) => HTMLElement[]} */
const notices = (tone, ...sentences) =>
  [...new Set(sentences)].filter(Boolean).map((sentence) => element(`p.notice.${tone}`, sentence));

/** @type {(id: string, entries: HTMLElement[], remark: string, ifEmpty: string) => void} */
function showList(id, entries, remark, ifEmpty) {
  const first = remark || (entries.length === 0 && ifEmpty);
  patch(byId(id), first ? [element('li.empty', first), ...entries] : entries);
}

/** @param {Status} status */
function showHeader({overview, activity, doctor}) {
  const isStale = Boolean(fetchError || overview.error) || ageOf(overview) > STALE_MS;
  /** @type {Verdict[]} */
  let verdicts = [{text: overview.value ? 'Out of date' : 'No status yet', tone: 'warn'}];
  if (overview.value && !isStale) verdicts = clusterHealth(overview.value, doctor.value ? doctor.value.findings : []);
  document.body.classList.toggle('stale', isStale);
  document.title = `${verdicts[0].text} · voldfs`;
  patch(byId('health'), verdicts.map(badge));
  byId('age').textContent = ageText('Updated', overview);
  patch(byId('notices'), [
    ...notices('bad', fetchError, overview.error, activity.error),
    ...notices('warn', overview.value && !isStale ? overview.value.note : ''),
  ]);
}

/** @param {Volume[]} volumes */
function showVolumeChoice(volumes) {
  const chosen = volumeChoice.value;
  patch(volumeChoice, [new Option('All volumes', ''), ...volumes.map(({name}) => new Option(name, name))]);
  const kept = volumes.some(({name}) => name === chosen) ? chosen : '';
  if (volumeChoice.value !== kept) volumeChoice.value = kept;
}

/** @type {(whole: Overview, activity: Polled<Activity>) => void} */
function showOverview(whole, activity) {
  showVolumeChoice(whole.volumes);
  /** @param {{volume: string}} each */
  const isChosen = ({volume}) => volumeChoice.value === '' || volume === volumeChoice.value;
  const overview = {
    ...whole,
    volumes: whole.volumes.filter(({name}) => isChosen({volume: name})),
    bricks: whole.bricks.filter(isChosen),
    clients: whole.clients.filter(isChosen),
  };
  patch(byId('summary'), summaryTiles(overview));
  patch(byId('nodes'), nodeCards(overview));
  const tasks = whole.tasks.filter(isChosen);
  const entries = [...tasks.filter((task) => task.running).map(taskEntry), ...whole.jobs.filter(isChosen).map(jobEntry),
    ...tasks.filter((task) => !task.running).map(taskEntry)];
  showList('tasks', entries, '', 'No job is running, and no task has been started.');
  const rates = activity.value && ageOf(activity) <= STALE_MS ? activity.value : {bricks: [], clients: []};
  showInventory(overview, rates, brickFilter.value);
}

/** @param {Status} status */
function showDoctorAndEvents({doctor, events}) {
  const findings = doctor.value ? doctor.value.findings : [];
  const unexamined = (doctor.value && doctor.value.unexamined) || [];
  const errorsFirst = [...findings].sort((a, b) => a.severity.localeCompare(b.severity));
  const remark = doctor.error || (unexamined.length > 0 ? `Not examined: ${unexamined.join(', ')}.` : '');
  showList('doctor', errorsFirst.map(findingEntry), remark, doctor.value ? 'Nothing is wrong.' : 'Examining…');
  byId('doctor-age').textContent = ageText('examined', doctor);
  showList('events', (events.value || []).map(eventEntry), events.error, 'No events since voldmgmt started.');
  byId('events-age').textContent = ageText('read', events);
}

/** @param {Status} status */
function showQuotas({quotas}) {
  const chosen = (quotas.value || []).filter(({volume}) => volumeChoice.value === '' || volume === volumeChoice.value);
  byId('quota-section').hidden = chosen.length === 0 && !quotas.error;
  byId('quotas-age').textContent = quotas.error || ageText('read', quotas);
  quotaTable.show(chosen);
}

function show() {
  if (!received) return patch(byId('notices'), notices('bad', fetchError));
  const {status, volume} = received;
  showHeader(status);
  if (status.overview.value) showOverview(status.overview.value, status.activity);
  showDoctorAndEvents(status);
  showQuotas(status);
  const history = volume === volumeChoice.value ? status.history : [];
  for (const plot of plots) plot.show(history.map((sample) => ({...sample, age_ms: ageOf(sample)})));
}

async function refresh() {
  const volume = volumeChoice.value;
  const deadline = new AbortController();
  setTimeout(() => deadline.abort(), STALE_MS);
  try {
    const response = await fetch(`status.json?volume=${encodeURIComponent(volume)}`, {signal: deadline.signal});
    if (response.ok) received = {status: await response.json(), volume, timeMs: Date.now()};
    fetchError = response.ok ? '' : await response.text();
  } catch (error) {
    fetchError = `voldctl dashboard does not respond (${error}). If it has exited, restart it and open the new URL.`;
  }
  show();
}

function poll() {
  refresh().finally(() => setTimeout(poll, POLL_MS));
}

/** @param {boolean} [dark] left out: the other theme */
function setTheme(dark) {
  document.documentElement.classList.toggle('dark', dark);
  show();
}

const prefersDark = matchMedia('(prefers-color-scheme: dark)');
prefersDark.addEventListener('change', () => setTheme(prefersDark.matches));
byId('theme').addEventListener('click', () => setTheme());
volumeChoice.addEventListener('change', refresh);
brickFilter.addEventListener('input', show);
setTheme(prefersDark.matches);
poll();
