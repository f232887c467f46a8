// jobs.js JOBS WORKERS URL...: the load of jobs.sh. Prints the number of completed jobs per second.
const {Queue, Worker} = require('bullmq');

const DEADLINE_SECONDS = 600;
const [jobs, workerCount] = process.argv.slice(2, 4).map(Number);
const urls = process.argv.slice(4);
const name = `{jobs-${Date.now()}}`;  // a hash tag
const options = n => ({connection: {url: urls[n % urls.length]}});

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function main() {
  const workers = Array.from({length: workerCount}, (_, n) => new Worker(name, async () => {}, options(n)));
  const producers = workers.map((_, n) => new Queue(name, options(n + 1)));
  const clients = [...workers, ...producers];
  await Promise.all(clients.map(client => client.on('error', fail).waitUntilReady()));

  let added = 0, completed = 0;
  const start = performance.now();
  const finished = new Promise(resolve => {
    for (const worker of workers) worker.on('completed', () => ++completed === jobs && resolve());
  });
  await Promise.all(producers.map(async queue => {
    while (added++ < jobs) await queue.add('noop', {});
  }));
  await finished;
  console.log((1000 * jobs / (performance.now() - start)).toFixed(1));
  await Promise.all(clients.map(client => client.close()));
}

setTimeout(fail, 1000 * DEADLINE_SECONDS, `${jobs} jobs did not complete in ${DEADLINE_SECONDS} s`).unref();
main().catch(fail);
