#include "cmd/respgate/tree/page_writer.h"

#include <boost/endian/conversion.hpp>

#include "cmd/respgate/tree/page_cache.h"
#include "lib/common/model/map/hash_slots.h"

namespace cantle::respgate {

void PageTotals::add_page(size_t page_bytes) {
  records += page_parts(page_bytes);
  bytes += page_bytes + page_parts(page_bytes) * (kPageKeyBytes + kPageTagBytes);
}

PageWriter::PageWriter(const PageTarget& target, TreeId existing)
    : target_(target), random_(target.random.u64()), tree_(existing) {
  if (existing == 0) tree_ = generate_id(owner_key(0), kOwnerKeyPrefix.size());
  target_.begin(tree_, existing == 0);
}

PageRef PageWriter::write(Page page, const PageRef& old) {
  PageRef ref{old.id, random_.u64(), page.count(), static_cast<uint32_t>(page.bytes().size()), page.level()};
  const size_t parts = page_parts(ref.bytes);
  // A page keeps its number of records. Otherwise the sweeper could delete a record that has come back into use.
  if (old.id == 0 || target_.staged || parts != page_parts(old.bytes))
    ref.id = generate_id(page_key({tree_, 0, 0}), kPageKeyPrefix.size() + sizeof(TreeId));
  const auto& put = ref.id != old.id && target_.put_fresh ? target_.put_fresh : target_.put;
  for (size_t part = 0; part < parts; ++part)
    put(page_key({tree_, ref.id, static_cast<uint16_t>(part)}), page_record(page, ref.tag, part));
  page.shrink();
  source().page_cache().insert(tree_, ref, std::make_shared<const Page>(std::move(page)));
  return ref;
}

uint64_t PageWriter::generate_id(std::string key, size_t offset) {
  const auto& mapping = target_.mapping;
  const bool slots = model::has_slots(mapping);
  // With slots, the tree ID alone places the records.
  if (slots && offset == kOwnerKeyPrefix.size()) {
    constexpr uint64_t kTreesPerSlot = uint64_t{model::kSlotWidth} << 32;
    return (model::hash_slot(target_.head_key) * kTreesPerSlot) + 1 + random_.below(kTreesPerSlot - 1);
  }
  const bool anywhere = slots || mapping.is_identity();
  const char slice = mapping.boundary(target_.head_key)[0];
  for (;;) {
    const uint64_t id = random_.u64();
    boost::endian::store_big_u64(reinterpret_cast<unsigned char*>(key.data()) + offset, id);
    if (id != 0 && (anywhere || mapping.boundary(key)[0] == slice)) return id;
  }
}

}  // namespace cantle::respgate
