//! The inline runtime for simulations: runs one ready item at a time, chosen by a seed.

use std::sync::Arc;

use phantom_base::sync::{AtomicBool, Mutex, Ordering};
use phantom_base::{Random, SeededRandom, Set, Spawner};

use crate::live::LiveThreads;
use crate::mailbox::{Mailbox, Waker};
use crate::queue::{JobQueue, ParseQueue, WorkerWaker};
use crate::work::{Job, Pool, Service, Steps, one_step};

/// One source of items.
#[derive(Clone)]
enum Source {
    Jobs(Arc<JobQueue>),
    Service(&'static str, Arc<dyn Service>),
}

impl Source {
    fn step(&self) -> bool {
        match self {
            Self::Jobs(queue) => queue.try_step(),
            Self::Service(_, service) => service.step(),
        }
    }

    fn is_among(&self, names: &Set<&'static str>) -> bool {
        matches!(self, Self::Service(name, _) if names.contains(name))
    }
}

/// A runtime without threads of its own.
pub struct Inline {
    pub(super) spawner: Arc<dyn Spawner>,
    alive: Arc<LiveThreads>,
    random: Mutex<SeededRandom>,
    sql: Arc<JobQueue>,
    background: Arc<JobQueue>,
    services: Mutex<Vec<Source>>,
    parse: Mutex<Option<Arc<ParseQueue>>>,
    /// Whether SQL jobs are held back, to simulate a long job.
    sql_waits: AtomicBool,
    /// The services that are held back, to simulate a slow disk.
    held_services: Mutex<Set<&'static str>>,
}

impl Inline {
    pub fn new(spawner: Arc<dyn Spawner>, random: SeededRandom) -> Self {
        Self {
            spawner,
            alive: Arc::default(),
            random: Mutex::new(random),
            sql: Arc::default(),
            background: Arc::default(),
            services: Mutex::default(),
            parse: Mutex::default(),
            sql_waits: AtomicBool::new(false),
            held_services: Mutex::default(),
        }
    }

    pub fn submit(&self, pool: Pool, job: Job) {
        match pool {
            Pool::Sql | Pool::Point => self.sql.push(one_step(job)),
            Pool::Background | Pool::Index => self.background.push(one_step(job)),
            Pool::Parse => self.parse_and_wait(one_step(job)),
        }
    }

    pub fn submit_turns(&self, steps: Steps) {
        self.sql.push(steps);
    }

    pub fn serve(&self, name: &'static str, service: Arc<dyn Service>) {
        self.services.lock().push(Source::Service(name, service));
    }

    pub fn let_sql_wait(&self, waits: bool) {
        self.sql_waits.store(waits, Ordering::Relaxed);
    }

    pub fn let_service_wait(&self, name: &'static str, waits: bool) {
        if waits {
            self.held_services.lock().insert(name);
        } else {
            self.held_services.lock().remove(name);
        }
    }

    /// A seeded coin flip.
    pub fn flip_coin(&self) -> bool {
        self.random.lock().below(2) == 0
    }

    /// Polls all sources in random order, and stops at the first that did any work.
    pub fn step(&self) -> bool {
        let mut sources = self.services.lock().clone();
        sources.retain(|source| !source.is_among(&self.held_services.lock()));
        if !self.sql_waits.load(Ordering::Relaxed) {
            sources.push(Source::Jobs(Arc::clone(&self.sql)));
        }
        sources.push(Source::Jobs(Arc::clone(&self.background)));
        while !sources.is_empty() {
            let chosen = self.random.lock().below(sources.len() as u64) as usize;
            if sources.swap_remove(chosen).step() {
                return true;
            }
        }
        false
    }

    pub fn parse_and_wait(&self, mut steps: Steps) {
        let queue = Arc::clone(self.parse.lock().get_or_insert_with(|| self.parse_workers()));
        let done = Mailbox::new(Waker::silent());
        let (ended, post) = (Arc::new(WorkerWaker::default()), done.clone());
        let ring = Arc::clone(&ended);
        let all = move || {
            while steps() {}
            post.post(());
            ring.ring();
        };
        queue.push(one_step(Box::new(all)), false);
        while done.take().is_empty() {
            ended.wait(std::time::Duration::from_secs(1));
        }
    }

    fn parse_workers(&self) -> Arc<ParseQueue> {
        let queue = Arc::<ParseQueue>::default();
        self.alive.spawn_parse_workers(&*self.spawner, &queue);
        queue
    }

    /// Jobs that have not run are dropped, because a simulated node stops without finishing its work.
    pub fn close(&self) {
        self.services.lock().clear();
        if let Some(queue) = &*self.parse.lock() {
            queue.close();
        }
        self.alive.wait();
    }
}

impl Drop for Inline {
    fn drop(&mut self) {
        self.close();
    }
}
