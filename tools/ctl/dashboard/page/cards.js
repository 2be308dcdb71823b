// The summary's tiles, and the entries for nodes, tasks, jobs, findings and events.
import {badge, bar, element} from './dom.js';
import {bytes, compareNames, counted, percent, seconds} from './format.js';
import {NEARLY_FULL, brickHealth, isMissing, isOnline, spaceOf, spaceUsed} from './health.js';

/** @type {Record<Peer['state'] | Task['state'] | Finding['severity'], Tone>} */
const TONES = {
  'up': 'good', 'down': 'bad', 'unknown': 'idle',
  'in progress': 'accent', 'completed': 'good', 'stopped': 'idle',
  'error': 'bad', 'warning': 'warn',
};
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;  // events give the names too
const BAD_EVENTS = ['brick.down', 'brick.disk-failed', 'peer.silent', 'quorum.lost', 'replica.degraded',
  'replica.heal-failing', 'replica.differences', 'replica.damage', 'brick.damage'];
const GOOD_EVENTS = ['brick.up', 'brick.disk-ok', 'peer.answers', 'quorum.regained', 'volume.task-completed',
  'replica.healed'];

/** @param {keyof typeof TONES} state */
const stateBadge = (state) => badge({text: state, tone: TONES[state]});

/** @param {...(string | false)} parts those that are false or empty are left out */
const details = (...parts) => element('div.muted', parts.filter(Boolean).join(' · '));

/** @type {(title: string, value: string, detail: string, isBad?: boolean) => HTMLElement} */
const tile = (title, value, detail, isBad) =>
  element(isBad ? 'div.tile.bad' : 'div.tile', details(title), element('strong', value), details(detail));

/** @param {Overview} overview */
function nodesTile({about, nodes}) {
  if (about.from_files) return tile('Nodes up', `? / ${nodes.length}`, 'unknown without voldmgmt');
  const up = nodes.filter((node) => node.state === 'up').length;
  return tile('Nodes up', `${up} / ${nodes.length}`, about.quorum ? 'with quorum' : 'no quorum', up < nodes.length);
}

/** @param {Overview} overview */
export function summaryTiles(overview) {
  const {volumes, bricks, clients} = overview;
  const up = bricks.filter(isOnline).length;
  const down = bricks.filter(isMissing).length;
  const started = volumes.filter((volume) => volume.started);
  const used = new Set(clients.map((client) => client.volume));
  const space = spaceOf(bricks);
  const [fullest] = bricks.filter(isOnline).sort((a, b) => (spaceUsed(b) || 0) - (spaceUsed(a) || 0));
  const share = fullest && spaceUsed(fullest);
  return [
    nodesTile(overview),
    tile('Bricks up', `${up} / ${up + down}`, `in ${counted(started.length, 'started volume')}`, down > 0),
    tile('Free space', bytes(up ? space.free_bytes : null), `of ${bytes(space.total_bytes)} online`),
    tile('Fullest brick', percent(share), fullest ? `on ${fullest.host}` : '', (share || 0) > NEARLY_FULL),
    tile('Clients', String(clients.length), `using ${counted(used.size, 'volume')}`),
  ];
}

/** @param {Brick} brick */
function square(brick) {
  const {text, tone} = brickHealth(brick);
  const made = element(`span.square.${tone}`);
  made.title = `${brick.path} (${brick.volume}): ${text}`;
  return made;
}

/** @param {Overview} overview */
export const nodeCards = ({nodes, bricks}) => [...nodes]
  .sort((a, b) => compareNames(a.state, b.state) || compareNames(a.name, b.name))
  .map((node) => {
    const own = bricks.filter((brick) => brick.host === node.name);
    return element(`div.node.${TONES[node.state]}`,
      element('div.row', element('strong.name', node.name), stateBadge(node.state)),
      details(node.address !== node.name && node.address, node.role, counted(own.length, 'brick')),
      element('div.squares', ...own.map(square)));
  });

/** @param {Task} task */
export function taskEntry(task) {
  const isDone = task.state === 'completed';
  const isActive = task.state === 'in progress';
  const hasEstimate = (task.bytes_left > 0 || (isActive && task.bytes > 0)) && task.bricks_down === 0;
  const share = hasEstimate ? Math.min(task.bytes / (task.bytes + task.bytes_left), 0.99) : null;
  return element('li',
    element('div.row', element('strong', `${task.volume}: ${task.kind}`), stateBadge(task.state)),
    bar(isDone ? 1 : share, TONES[task.state]),
    details(`${counted(task.files, 'file')} and ${bytes(task.bytes)} moved`,
      isActive && hasEstimate && `${bytes(task.bytes_left)} left`,
      Boolean(task.seconds_left) && `about ${seconds(task.seconds_left)} to go`,
      isActive && task.waiting > 0 && `${counted(task.waiting, 'file')} waiting`,
      task.failures > 0 && counted(task.failures, 'failure'),
      task.bricks_down > 0 && `no data from ${counted(task.bricks_down, 'brick')}`,
      isDone && task.running && task.kind === 'remove-brick' && !task.auto_commit && 'waiting for commit'));
}

/** @param {Job} job */
export const jobEntry = ({volume, kind, brick, progress, done}) => element('li',
  element('div.row', element('strong', `${volume}: ${kind}`), element('span.name.muted', brick)),
  bar(done, 'accent'),
  details(progress));

/** @param {Finding} finding */
export const findingEntry = ({severity, node, what, mend}) =>
  element('li', stateBadge(severity), ` on ${node}: ${what}`, details(mend));

/** @param {ClusterEvent} event */
export function eventEntry({time, node, type, data}) {
  /** @type {Tone} */
  let tone = GOOD_EVENTS.includes(type) ? 'good' : 'idle';
  if (BAD_EVENTS.includes(type) && !data.expected) tone = 'bad';
  const fields = Object.entries(data)
    .filter(([key, value]) => key !== 'version' && value !== false && !UUID.test(String(value)))
    .map(([key, value]) => `${key}: ${typeof value === 'string' ? value : JSON.stringify(value)}`);
  return element('li',
    element('div.row', badge({text: type, tone}), details(node, new Date(time).toLocaleString())), details(...fields));
}
